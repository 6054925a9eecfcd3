package import NIOCore
package import NIOHPACK

/// What one end of a ``CarriedConnection`` tells the other. Calls are numbered by the client, from 1.
package enum CarriedFrame: Sendable {
    /// A request's or answer's headers, or its trailers.
    case headers(call: UInt64, HPACKHeaders, isEnd: Bool)
    /// A part of the messages.
    case data(call: UInt64, ByteBuffer, isEnd: Bool)
    /// A frame of data was taken: the oldest one that wasn't yet.
    case taken(call: UInt64)
    /// The call ends at once, with an error code of HTTP/2.
    case reset(call: UInt64, code: Int)
    /// The connection ends, with all its calls.
    case close

    var call: UInt64? {
        switch self {
        case .headers(let call, _, _), .data(let call, _, _), .taken(let call),
            .reset(let call, _):
            call
        case .close: nil
        }
    }
}

/// Frames as bytes, one behind the other: kind (1 byte), call (8 bytes), and what the kind has; numbers are big endian.
extension CarriedFrame {
    private enum Kind: UInt8 {
        case headers = 1
        case data, taken, reset, close
    }

    /// Appends the frame.
    package func write(to bytes: inout ByteBuffer) {
        func begin(_ kind: Kind) {
            bytes.writeMultipleIntegers(kind.rawValue, call ?? 0)
        }
        switch self {
        case .headers(_, let headers, let isEnd):
            begin(.headers)
            bytes.writeMultipleIntegers(UInt8(isEnd ? 1 : 0), UInt32(headers.count))
            for (name, value, _) in headers {
                bytes.writeMultipleIntegers(UInt32(name.utf8.count), UInt32(value.utf8.count))
                bytes.writeString(name)
                bytes.writeString(value)
            }
        case .data(_, let data, let isEnd):
            begin(.data)
            bytes.writeMultipleIntegers(UInt8(isEnd ? 1 : 0), UInt32(data.readableBytes))
            bytes.writeImmutableBuffer(data)
        case .taken: begin(.taken)
        case .reset(_, let code):
            begin(.reset)
            bytes.writeInteger(UInt32(truncatingIfNeeded: code))
        case .close: begin(.close)
        }
    }

    /// Reads all frames; `nil` for bytes that aren't frames.
    package static func read(_ bytes: ByteBuffer) -> [CarriedFrame]? {
        var bytes = bytes
        var frames: [CarriedFrame] = []
        while bytes.readableBytes > 0 {
            guard let frame = CarriedFrame(reading: &bytes) else { return nil }
            frames.append(frame)
        }
        return frames
    }

    private init?(reading bytes: inout ByteBuffer) {
        guard let (code, call) = bytes.readMultipleIntegers(as: (UInt8, UInt64).self),
            let kind = Kind(rawValue: code)
        else { return nil }
        switch kind {
        case .headers:
            guard let (end, count) = bytes.readMultipleIntegers(as: (UInt8, UInt32).self) else {
                return nil
            }
            var headers = HPACKHeaders()
            for _ in 0..<count {
                guard
                    let (name, value) = bytes.readMultipleIntegers(as: (UInt32, UInt32).self),
                    let name = bytes.readString(length: Int(name)),
                    let value = bytes.readString(length: Int(value))
                else { return nil }
                headers.add(name: name, value: value)
            }
            self = .headers(call: call, headers, isEnd: end == 1)
        case .data:
            guard let (end, count) = bytes.readMultipleIntegers(as: (UInt8, UInt32).self),
                let data = bytes.readSlice(length: Int(count))
            else { return nil }
            self = .data(call: call, data, isEnd: end == 1)
        case .taken: self = .taken(call: call)
        case .reset:
            guard let code = bytes.readInteger(as: UInt32.self) else { return nil }
            self = .reset(call: call, code: Int(code))
        case .close: self = .close
        }
    }
}
