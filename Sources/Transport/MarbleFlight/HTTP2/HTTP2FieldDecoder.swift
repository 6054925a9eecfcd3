import NIOCore
import NIOHPACK
import NIOHTTP2

/// Decompresses the headers that come on a connection, and checks them.
///
/// A client's requests are alike, and so are a server's answers: after the first, each of their fields is an
/// index into the HPACK table (RFC 7541). Blocks of indexes don't change the table, so that their decoded
/// headers are cached until another kind of block comes.
struct HTTP2FieldDecoder {
    struct Fields {
        let headers: HPACKHeaders
        /// What is wrong with them; `nil`: nothing.
        let violation: String?
    }

    private struct Remembered {
        let block: ByteBuffer
        let kind: HTTP2FieldRules.Kind
        let fields: Fields
    }

    /// How many blocks are cached: enough for some methods and statuses.
    private static let rememberedCountMax = 4

    private var decoder: HPACKDecoder
    private var remembered: [Remembered] = []

    init(headerListByteCountMax: Int) {
        decoder = HPACKDecoder(
            allocator: ByteBufferAllocator(),
            maxDynamicTableSize: HPACKDecoder.maxDynamicTableSize,
            maxHeaderListSize: headerListByteCountMax)
    }

    /// - Throws: An error after which both sides' HPACK tables may differ, which ends the connection.
    mutating func decode(
        _ block: ByteBuffer, as kind: HTTP2FieldRules.Kind
    ) throws(HTTP2ConnectionError) -> Fields {
        guard block.isOfIndexes else {
            remembered.removeAll(keepingCapacity: true)
            return try decodeAnew(block, as: kind)
        }
        for known in remembered where known.kind == kind && known.block == block {
            return known.fields
        }
        let fields = try decodeAnew(block, as: kind)
        if remembered.count == Self.rememberedCountMax { remembered.removeFirst() }
        // Copied, as a slice would keep the large buffer that was read.
        remembered.append(Remembered(block: block.exactCopy, kind: kind, fields: fields))
        return fields
    }

    private mutating func decodeAnew(
        _ block: ByteBuffer, as kind: HTTP2FieldRules.Kind
    ) throws(HTTP2ConnectionError) -> Fields {
        var bytes = block
        do {
            let headers = try decoder.decodeHeaders(from: &bytes)
            return Fields(
                headers: headers, violation: HTTP2FieldRules.violation(of: headers, as: kind))
        } catch is NIOHPACKErrors.MaxHeaderListSizeViolation {
            throw HTTP2ConnectionError(
                .enhanceYourCalm,
                "headers have more than the \(decoder.maxHeaderListSize) bytes allowed")
        } catch {
            throw HTTP2ConnectionError(.compressionError, "headers can't be decompressed: \(error)")
        }
    }
}

extension ByteBuffer {
    /// Whether a block consists of indexed fields only: the first byte of each has its high bit set, which no
    /// other representation has (RFC 7541, 6.1). `false` also for indexes that take more than one byte.
    var isOfIndexes: Bool {
        withUnsafeReadableBytes { $0.allSatisfy { $0 & 0x80 != 0 } }
    }
}
