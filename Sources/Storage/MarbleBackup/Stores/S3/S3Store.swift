#if Security
    package import MarbleEnvironment
    import NIOHTTP1
    import Synchronization

    /// Files as objects of a bucket.
    package final class S3Store: FileStore {
        private struct HeldLock {
            weak var lock: S3Lock?
        }

        private let client: S3Client
        private let prefix: String
        private let held = Mutex(HeldLock())

        private static let removalCount = 16

        /// Does not contact the store.
        package init(_ configuration: S3Configuration) throws(BackupError) {
            client = try S3Client(configuration)
            prefix = configuration.prefix
        }

        package var location: String { String(client.location(of: prefix).dropLast()) }

        package func names() throws(FileSystemError) -> [String] {
            let listing = try S3Listing(prefix: prefix, isRecursive: false, client: client)
            // Some tools create an object that is named like the prefix itself.
            return listing.folders.union(listing.objects.keys)
                .filter { !S3Lock.owns(name: $0) && !$0.isEmpty }.sorted()
        }

        package func files(in folder: String) throws(FileSystemError) -> [String: UInt64] {
            try S3Listing(prefix: "\(prefix)\(folder)/", isRecursive: true, client: client).objects
                .filter { !$0.key.isEmpty }
        }

        package func open(_ path: String) throws(FileSystemError) -> any File {
            try S3File(prefix + path, path: location(of: path), client: client)
        }

        package func create(_ path: String) throws(FileSystemError) -> any FileStoreWriter {
            S3Writer(prefix + path, client: client, lock: held.withLock { $0.lock })
        }

        package func remove(_ paths: [String]) throws(FileSystemError) {
            let lock = held.withLock { $0.lock }
            for start in stride(from: 0, to: paths.count, by: Self.removalCount) {
                try lock?.confirm()
                let pending = paths[start..<min(start + Self.removalCount, paths.count)].map {
                    path in
                    client.start(S3Client.Call(method: .DELETE, key: prefix + path))
                }
                for call in pending {
                    do throws(FileSystemError) {
                        _ = try client.finish(call, .remove)
                    } catch {
                        if error.code != .notFound { throw error }
                    }
                }
            }
        }

        package func removeFolder(_ name: String) throws(FileSystemError) {
            try remove(try files(in: name).keys.sorted().map { "\(name)/\($0)" })
        }

        /// Also aborts the multipart uploads of killed writers. While the lock is held, every change confirms it first.
        package func lock() throws(FileSystemError) -> any FileLock {
            let lock = try S3Lock(prefix: prefix, client: client)
            held.withLock { $0.lock = lock }
            // Not every store lists uploads.
            let list = S3Client.Call(method: .GET, query: ["prefix": prefix, "uploads": ""])
            let page = (try? client.run(list, .list)).flatMap { S3Element.parse($0.body) }
            for upload in page?.all("Upload") ?? [] {
                // Deeper keys belong to another location below this prefix.
                guard let key = upload["Key"], let id = upload["UploadId"], key.hasPrefix(prefix),
                    key.dropFirst(prefix.count).split(separator: "/").count <= 2
                else { continue }
                let call = S3Client.Call(method: .DELETE, key: key, query: ["uploadId": id])
                _ = try? client.run(call, .remove)
            }
            return lock
        }
    }
#endif
