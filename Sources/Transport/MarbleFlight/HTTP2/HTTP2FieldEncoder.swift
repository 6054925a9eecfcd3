import NIOCore
import NIOHPACK

/// Compresses the headers that a connection sends.
///
/// Repeated headers compress to a block of indexes into the HPACK table (RFC 7541). Such a block doesn't change
/// the table, so it is cached until another kind of block is sent. ``HTTP2FieldDecoder`` does the same.
struct HTTP2FieldEncoder {
    private struct Cached {
        let headers: HPACKHeaders
        let kind: HTTP2FieldRules.Kind
        let block: ByteBuffer
    }

    /// How many blocks are cached: enough for some methods and statuses.
    private static let cachedCountMax = 4
    /// The size of the largest cached block, which is far below that of a frame.
    private static let cachedByteCountMax = 64

    private var encoder = HPACKEncoder(allocator: ByteBufferAllocator())
    private var cache: [Cached] = []

    mutating func setTableByteCount(_ byteCount: Int) {
        // The next block must announce the new size.
        cache.removeAll()
        try? encoder.setDynamicTableSize(byteCount)
    }

    /// Returns the block of headers that were valid as this kind when they were last encoded. The block is
    /// correct only until the next call of a mutating method.
    func cachedBlock(of headers: HPACKHeaders, as kind: HTTP2FieldRules.Kind) -> ByteBuffer? {
        for index in cache.indices where cache[index].kind == kind {
            if cache[index].headers.isASCIICopy(of: headers) { return cache[index].block }
        }
        return nil
    }

    /// Appends the block of the headers to `bytes`.
    ///
    /// - Parameter kind: The kind as which the headers were validated; `nil` keeps them out of the cache.
    mutating func encode(
        _ headers: HPACKHeaders, validAs kind: HTTP2FieldRules.Kind?, to bytes: inout ByteBuffer
    ) throws {
        let start = bytes.writerIndex
        do {
            try encoder.encode(headers: headers, to: &bytes)
        } catch {
            cache.removeAll()
            throw error
        }
        guard let block = bytes.getSlice(at: start, length: bytes.writerIndex - start),
            block.isOfIndexes
        else { return cache.removeAll(keepingCapacity: true) }
        guard let kind, block.readableBytes <= Self.cachedByteCountMax,
            headers.allSatisfy({ $0.value.utf8.allSatisfy { $0 < 0x80 } })
        else { return }
        if cache.count == Self.cachedCountMax { cache.removeFirst() }
        cache.append(Cached(headers: headers, kind: kind, block: block.exactCopy))
    }
}

extension HPACKHeaders {
    /// Whether these headers, which are ASCII, have the same bytes and order as the others.
    ///
    /// Strings are equal if they are canonically equivalent. One that is equivalent to an ASCII string without
    /// having its bytes is longer.
    fileprivate func isASCIICopy(of others: HPACKHeaders) -> Bool {
        guard count == others.count else { return false }
        return zip(self, others).allSatisfy { own, other in
            own.value.utf8.count == other.value.utf8.count
                && own.name.utf8.count == other.name.utf8.count
                && own.value == other.value && own.name == other.name
                && own.indexable == other.indexable
        }
    }
}
