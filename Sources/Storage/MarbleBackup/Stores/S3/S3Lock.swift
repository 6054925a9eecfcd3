#if Security
    import Foundation
    import MarbleEnvironment
    import NIOCore
    import NIOHTTP1
    import Synchronization

    /// A lease on a location: the object `LOCK` contains its owner's ID, and expires unless the owner rewrites it.
    ///
    /// Many stores reject or ignore conditional writes, so testing and writing `LOCK` is guarded by claims. A process writes its own
    /// `LOCK.<ID>`, lists the claims, and proceeds only if it finds no other. Of two concurrent processes, at least the later one
    /// sees both claims.
    final class S3Lock: FileLock {
        private struct State {
            /// When the last successful write of the lock was sent.
            var renewed: ContinuousClock.Instant
            var isReleased = false
        }

        private static let name = "LOCK"
        private static let claimPrefix = name + "."
        private static let renewalSeconds = 20
        /// Others take over a lock, or remove a claim, that is older than this.
        private static let lifetimeSeconds = 120.0
        /// The owner stops relying on the lock well before it expires.
        private static let validity = Duration.seconds(90)
        private static let claimAttemptCountMax = 5

        private let client: S3Client
        private let key: String
        private let owner: ByteBuffer
        private let state: Mutex<State>
        /// Held during a renewal, so that none recreates the object after its release.
        private let renewing = Mutex(())
        private let stop = DispatchSemaphore(value: 0)

        /// Whether an object at the top of a location belongs to the lock.
        static func owns(name: String) -> Bool { name == Self.name || name.hasPrefix(claimPrefix) }

        init(prefix: String, client: S3Client) throws(FileSystemError) {
            let id = UUID().uuidString
            let (key, owner) = (prefix + Self.name, ByteBuffer(string: id))
            let claim = prefix + Self.claimPrefix + id
            defer { _ = try? client.run(S3Client.Call(method: .DELETE, key: claim), .lock) }
            try Self.claim(id, prefix: prefix, client)
            let began = ContinuousClock.now
            try Self.acquire(key, for: owner, client)
            self.client = client
            self.key = key
            self.owner = owner
            state = Mutex(State(renewed: began))
            Thread.detachNewThread { [weak self, stop] in
                while stop.wait(timeout: .now() + .seconds(Self.renewalSeconds)) == .timedOut {
                    self?.renew()
                }
            }
        }

        deinit { release() }

        /// Throws if the lock has expired or has another owner, as after this process was suspended.
        func confirm() throws(FileSystemError) {
            let current = state.withLock { $0 }
            if current.isReleased { return }
            guard ContinuousClock.now - current.renewed < Self.validity,
                try Self.owner(of: key, client) == owner
            else {
                throw FileSystemError(
                    .refused, .lock, client.location(of: key),
                    reason:
                        "the lock expired or was taken over by another process; run the command again"
                )
            }
        }

        func release() {
            let wasReleased = state.withLock { state in
                defer { state.isReleased = true }
                return state.isReleased
            }
            if wasReleased { return }
            stop.signal()
            renewing.withLock { _ in
                // A lock that can't be removed expires.
                guard (try? Self.owner(of: key, client)) == owner else { return }
                _ = try? client.run(S3Client.Call(method: .DELETE, key: key), .remove)
            }
        }

        private func renew() {
            renewing.withLock { _ in
                let began = ContinuousClock.now
                guard !state.withLock({ $0.isReleased }), (try? confirm()) != nil,
                    (try? client.run(S3Client.Call(method: .PUT, key: key, body: owner), .lock))
                        != nil
                else { return }
                state.withLock { $0.renewed = began }
            }
        }

        /// Returns once the claim of `id` is the only one.
        private static func claim(
            _ id: String, prefix: String, _ client: S3Client
        ) throws(FileSystemError) {
            let claims = prefix + claimPrefix
            for attempt in 1...claimAttemptCountMax {
                let body = ByteBuffer(string: id)
                _ = try client.run(S3Client.Call(method: .PUT, key: claims + id, body: body), .lock)
                var isAlone = true
                for other in try S3Listing(prefix: claims, isRecursive: true, client: client)
                    .objects.keys
                where other != id {
                    if try isLive(claims + other, client) { isAlone = false }
                }
                if isAlone { return }
                _ = try client.run(S3Client.Call(method: .DELETE, key: claims + id), .lock)
                Thread.sleep(forTimeInterval: .random(in: 0...0.2 * Double(attempt)))
            }
            throw taken(prefix + name, client)
        }

        private static func acquire(
            _ key: String, for owner: ByteBuffer, _ client: S3Client
        ) throws(FileSystemError) {
            guard try !isLive(key, client) else { throw taken(key, client) }
            // Earlier releases make no claims: only the condition excludes them.
            var call = S3Client.Call(
                method: .PUT, key: key, headers: [("if-none-match", "*")], body: owner)
            do {
                _ = try client.finish(client.start(call))
            } catch let refusal as S3Refusal where refusal.status == .preconditionFailed {
                // Another process has the lock, or the response to the first attempt was lost.
            } catch {
                call.headers = []
                _ = try client.run(call, .lock)
            }
            guard try Self.owner(of: key, client) == owner else { throw taken(key, client) }
        }

        private static func taken(_ key: String, _ client: S3Client) -> FileSystemError {
            FileSystemError(
                .locked, .lock, client.location(of: key),
                reason:
                    "another marble backup holds the lock, or was killed less than two minutes ago"
            )
        }

        private static func owner(
            of key: String, _ client: S3Client
        ) throws(FileSystemError) -> ByteBuffer? {
            try client.runIfPresent(S3Client.Call(method: .GET, key: key), .lock)?.body
        }

        /// Whether a lock or a claim exists and hasn't expired by the store's clock. An expired object is removed.
        private static func isLive(_ key: String, _ client: S3Client) throws(FileSystemError)
            -> Bool
        {
            guard
                let response = try client.runIfPresent(
                    S3Client.Call(method: .HEAD, key: key), .lock)
            else { return false }
            let format = DateFormatter()
            format.locale = Locale(identifier: "en_US_POSIX")
            format.dateFormat = "EEE, dd MMM yyyy HH:mm:ss zzz"
            let now = response.headers.first(name: "date").flatMap(format.date) ?? Date()
            guard let written = response.headers.first(name: "last-modified").flatMap(format.date),
                now.timeIntervalSince(written) > lifetimeSeconds
            else { return true }
            _ = try client.runIfPresent(S3Client.Call(method: .DELETE, key: key), .lock)
            return false
        }
    }
#endif
