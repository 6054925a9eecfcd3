package import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleRaft
package import NIOCore

/// Entries between nodes as an Arrow record batch of the schema
/// `{group: uint64, index: uint64, term: uint64, kind: uint8, payload: large_binary}`.
package enum RaftEntryBatch {
    package static let schema = ArrowSchema([
        ArrowField("group", .uint64, nullable: false),
        ArrowField("index", .uint64, nullable: false),
        ArrowField("term", .uint64, nullable: false),
        ArrowField("kind", .uint8, nullable: false),
        ArrowField("payload", .largeBinary, nullable: false),
    ])
    private static let bufferCount = 11

    /// The batch's IPC message: `data_header` and `data_body` of a `FlightData`.
    package static func encode(
        _ entries: [RaftEntry], group: RaftGroupID
    ) -> (header: ByteBuffer, body: ByteBuffer) {
        let count = entries.count
        let payloadByteCount = entries.reduce(0) { $0 + $1.payload.readableBytes }
        let headerByteCount = RecordBatchHeaderEncoder.byteCount(
            nodeCount: 5, bufferCount: bufferCount)
        var header = ByteBufferAllocator().buffer(capacity: headerByteCount)
        var bodyByteCount = 0
        header.writeWithUnsafeMutableBytes(minimumWritableBytes: headerByteCount) { target in
            var encoder = RecordBatchHeaderEncoder(
                into: target, rowCount: count, nodeCount: 5, bufferCount: bufferCount)
            for width in [8, 8, 8, 1] {
                encoder.appendNode(length: count, nullCount: 0)
                encoder.appendBuffer(byteCount: 0)
                encoder.appendBuffer(byteCount: width * count)
            }
            encoder.appendNode(length: count, nullCount: 0)
            encoder.appendBuffer(byteCount: 0)
            encoder.appendBuffer(byteCount: 8 * (count + 1))
            encoder.appendBuffer(byteCount: payloadByteCount)
            bodyByteCount = encoder.finish()
            return headerByteCount
        }
        var body = ByteBufferAllocator().buffer(capacity: bodyByteCount)
        body.writeWithUnsafeMutableBytes(minimumWritableBytes: bodyByteCount) { target in
            let kinds: Int = 24 * count
            let offsets: Int = kinds + count + padding(after: count)
            let values: Int = offsets + 8 * (count + 1)
            func store(_ number: UInt64, at position: Int) {
                target.storeBytes(of: number.littleEndian, toByteOffset: position, as: UInt64.self)
            }
            target[kinds + count..<offsets + 8].initializeMemory(as: UInt8.self, repeating: 0)
            var end: Int = values
            for row in entries.indices {
                store(group, at: 8 * row)
                store(entries[row].index, at: 8 * (count + row))
                store(entries[row].term, at: 8 * (2 * count + row))
                target[kinds + row] = entries[row].kindCode
                entries[row].payload.withUnsafeReadableBytes { payload in
                    UnsafeMutableRawBufferPointer(rebasing: target[end..<end + payload.count])
                        .copyMemory(from: payload)
                    end += payload.count
                }
                store(UInt64(end - values), at: offsets + 8 * (row + 1))
            }
            target[end..<bodyByteCount].initializeMemory(as: UInt8.self, repeating: 0)
            return bodyByteCount
        }
        return (header, body)
    }

    private static func padding(after count: Int) -> Int { -count & 7 }

    /// The entries of a received message, whose payloads are slices of `body`.
    package static func decode(
        header: ByteBuffer, body: ByteBuffer, group: RaftGroupID
    ) throws(RaftError) -> [RaftEntry] {
        let batch: ArrowRecordBatch
        do throws(ArrowError) {
            let message = try ArrowIPC.decodeMessage(header: ArrowBuffer(header))
            // Payloads are slices of the body, so it has to be as it was sent.
            guard case .recordBatch(let header) = message, header.compression == nil else {
                throw ArrowError(.malformed, "they are not an uncompressed record batch")
            }
            batch = try ArrowIPC.decodeRecordBatch(
                header: header, body: ArrowBuffer(body), schema: schema)
        } catch {
            throw RaftError(
                .malformed, "the entries of a Raft message are malformed: \(error.message)",
                cause: error)
        }
        let count = batch.rowCount
        guard count > 0 else { return [] }
        let columns = batch.columns
        let (groups, indexes, terms) = (columns[0].values, columns[1].values, columns[2].values)
        let (kinds, offsets) = (columns[3].values, columns[4].offsets)
        let valuesStart = body.offset(of: columns[4].values)
        var entries: [RaftEntry] = []
        entries.reserveCapacity(count)
        for row in 0..<count {
            let kindCode = kinds.load(UInt8.self, at: row)
            let start = Int(offsets.load(Int64.self, at: row))
            let end = Int(offsets.load(Int64.self, at: row + 1))
            guard
                let payload = body.getSlice(
                    at: body.readerIndex + valuesStart + start, length: end - start)
            else {
                throw RaftError(
                    .malformed, "a Raft entry's payload extends beyond its message")
            }
            let entry = RaftEntry(
                index: indexes.load(UInt64.self, at: row),
                term: terms.load(UInt64.self, at: row), kindCode: kindCode,
                payload: payload)
            guard let entry, groups.load(UInt64.self, at: row) == group else {
                throw RaftError(
                    .malformed,
                    """
                    entry \(row) of a Raft message is of kind \(kindCode), or belongs \
                    to a different group than the message
                    """
                )
            }
            entries.append(entry)
        }
        return entries
    }
}

extension ByteBuffer {
    /// Where a view that was made of this buffer's readable bytes begins in them.
    fileprivate func offset(of view: ArrowBuffer) -> Int {
        guard view.count > 0 else { return 0 }
        return withUnsafeReadableBytes { own in
            view.withUnsafeBytes { part in
                guard let ownBase = own.baseAddress, let partBase = part.baseAddress else {
                    return 0
                }
                return partBase - ownBase
            }
        }
    }
}
