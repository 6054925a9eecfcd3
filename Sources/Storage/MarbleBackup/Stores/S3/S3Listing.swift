#if Security
    import MarbleEnvironment
    import NIOHTTP1

    /// All keys below a prefix, without that prefix (`ListObjectsV2`).
    ///
    /// An incomplete listing is an error: unlisted manifests would make their files look unused.
    struct S3Listing {
        private(set) var objects: [String: UInt64] = [:]
        /// The common prefixes, without the final slash.
        private(set) var folders: Set<String> = []

        /// - Parameter isRecursive: whether keys in folders are listed instead of the folders.
        init(prefix: String, isRecursive: Bool, client: S3Client) throws(FileSystemError) {
            func invalid(_ flaw: String) -> FileSystemError {
                FileSystemError(
                    .refused, .list, client.location(of: prefix),
                    reason:
                        "the object store's listing \(flaw); check that the endpoint URL is that of an S3 API"
                )
            }
            func name(of key: String?) -> String? {
                guard let key, key.utf8.starts(with: prefix.utf8) else { return nil }
                return String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
            }
            var call = S3Client.Call(method: .GET, query: ["list-type": "2", "prefix": prefix])
            if !isRecursive { call.query["delimiter"] = "/" }
            var positions: Set<String> = []
            while true {
                guard let page = S3Element.parse(try client.run(call, .list).body),
                    page.name.hasPrefix("List")
                else { throw invalid("is not an S3 listing") }
                for object in page.all("Contents") {
                    guard let name = name(of: object["Key"]),
                        let byteCount = object["Size"].flatMap({ UInt64(objectSize: $0) })
                    else { throw invalid("has an object without a matching key or a size") }
                    objects[name] = byteCount
                }
                for folder in page.all("CommonPrefixes").flatMap({ $0.all("Prefix") }) {
                    guard let name = name(of: folder.text) else {
                        throw invalid("has a foreign prefix")
                    }
                    folders.insert(String(name.dropLast()))
                }
                let token = page["NextContinuationToken"] ?? ""
                let isTruncated =
                    page["IsTruncated"].map { $0.lowercased() == "true" } ?? !token.isEmpty
                guard isTruncated else { return }
                // A store that only implements the first version of the call continues after a marker.
                let position =
                    token.isEmpty
                    ? page["NextMarker"] ?? page.all("Contents").last?["Key"] ?? "" : token
                guard !position.isEmpty, positions.insert(position).inserted else {
                    throw invalid("is truncated and cannot be continued")
                }
                call.query[token.isEmpty ? "marker" : "continuation-token"] = position
            }
        }
    }

    extension UInt64 {
        /// Parses an object's size. S3 defines it as a signed 64-bit integer, which also keeps offsets from overflowing.
        init?(objectSize text: some StringProtocol) {
            guard let size = Int64(text), size >= 0 else { return nil }
            self.init(size)
        }
    }
#endif
