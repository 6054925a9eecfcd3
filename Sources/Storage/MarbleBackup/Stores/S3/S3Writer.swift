#if Security
    import Foundation
    import MarbleEnvironment
    import NIOCore
    import NIOHTTP1

    /// Writes an object: in one request, or as a multipart upload with concurrent parts.
    final class S3Writer: FileStoreWriter {
        private let client: S3Client
        private let key: String
        /// Confirmed before the object is replaced.
        private let lock: S3Lock?
        /// Stored in a multipart object's metadata, to distinguish it from an earlier object with the same key.
        private let token = UUID().uuidString
        private var byteCount = 0
        private var rest = ByteBuffer()
        private var uploadID: String?
        private var pending: [S3Client.Pending] = []
        /// The ETags of the uploaded parts.
        private var tags: [String] = []

        private static let partByteCount = 8 << 20
        private static let pendingCountMax = 3
        private static let tokenHeader = "x-amz-meta-marble-upload"

        init(_ key: String, client: S3Client, lock: S3Lock?) {
            self.lock = lock
            self.key = key
            self.client = client
        }

        deinit { abandon() }

        func append(_ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
            byteCount += bytes.count
            var bytes = bytes[...]
            while rest.readableBytes + bytes.count > Self.partByteCount {
                let count = Self.partByteCount - rest.readableBytes
                rest.writeBytes(bytes.prefix(count))
                bytes = bytes.dropFirst(count)
                try sendPart()
            }
            rest.writeBytes(bytes)
        }

        func finish() throws(FileSystemError) {
            guard let uploadID else {
                try lock?.confirm()
                _ = try client.run(S3Client.Call(method: .PUT, key: key, body: rest), .write)
                return
            }
            try sendPart()
            while !pending.isEmpty { try finishPart() }
            let parts = tags.enumerated().map { number, tag in
                "<Part><PartNumber>\(number + 1)</PartNumber><ETag>\(S3Element.escaped(tag))</ETag></Part>"
            }
            let list = "<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>"
            try lock?.confirm()
            do throws(FileSystemError) {
                _ = try client.run(
                    S3Client.Call(
                        method: .POST, key: key, query: ["uploadId": uploadID],
                        body: ByteBuffer(string: list)), .write)
            } catch {
                // A retry finds no upload if the first attempt succeeded and its response was lost.
                guard error.code == .notFound, try isStored() else { throw error }
            }
            self.uploadID = nil
        }

        private func isStored() throws(FileSystemError) -> Bool {
            guard let head = try client.runIfPresent(S3Client.Call(method: .HEAD, key: key), .write)
            else { return false }
            // Not every store keeps metadata.
            return head.headers.first(name: "content-length") == String(byteCount)
                && head.headers.first(name: Self.tokenHeader) ?? token == token
        }

        func abandon() {
            guard let uploadID else { return }
            self.uploadID = nil
            // If this fails, the next process that locks the location aborts the upload.
            _ = client.start(
                S3Client.Call(method: .DELETE, key: key, query: ["uploadId": uploadID]))
        }

        private func sendPart() throws(FileSystemError) {
            let id: String
            if let uploadID {
                id = uploadID
            } else {
                let answer = try client.run(
                    S3Client.Call(
                        method: .POST, key: key, query: ["uploads": ""],
                        headers: [(Self.tokenHeader, token)]), .write)
                guard let given = S3Element.parse(answer.body)?["UploadId"] else {
                    throw FileSystemError(
                        .refused, .write, client.location(of: key),
                        reason: "the object store returned no ID for a multipart upload")
                }
                (id, uploadID) = (given, given)
            }
            if pending.count == Self.pendingCountMax { try finishPart() }
            let number = tags.count + pending.count + 1
            pending.append(
                client.start(
                    S3Client.Call(
                        method: .PUT, key: key, query: ["partNumber": "\(number)", "uploadId": id],
                        body: rest)))
            rest = ByteBuffer()
        }

        private func finishPart() throws(FileSystemError) {
            let answer = try client.finish(pending.removeFirst(), .write)
            guard let tag = answer.headers.first(name: "etag") else {
                throw FileSystemError(
                    .refused, .write, client.location(of: key),
                    reason: "the object store returned no ETag for an uploaded part")
            }
            tags.append(tag)
        }
    }
#endif
