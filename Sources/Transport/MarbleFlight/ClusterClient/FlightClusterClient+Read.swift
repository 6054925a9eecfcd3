/// One message of a flight that is read from several endpoints: see
/// ``FlightClusterClient/read(_:inOrder:parallelism:options:)``.
public struct FlightPart: Sendable {
    /// The zero-based index of the endpoint that the message came from. The first message from each
    /// endpoint is its schema.
    public var endpoint: Int
    /// The message.
    public var data: FlightData
}

extension FlightClusterClient {
    /// Reads all endpoints of a flight in parallel.
    ///
    /// A slow reader applies backpressure to the servers, and buffering is bounded. If an endpoint
    /// fails before its first message, another of its locations is tried; a later failure fails the
    /// read.
    /// - Parameters:
    ///   - info: The flight to read.
    ///   - isOrdered: Whether endpoints are delivered sequentially, in the flight's order.
    ///     Otherwise their messages are interleaved as they arrive, and each endpoint's messages
    ///     stay in order. Pass `nil` to use the flight's own setting.
    ///   - parallelism: The number of endpoints to fetch concurrently.
    ///   - options: The options for each call.
    public func read(
        _ info: FlightInfo, inOrder isOrdered: Bool? = nil, parallelism: Int = 4,
        options: FlightCallOptions = FlightCallOptions()
    ) -> FlightPartReader {
        let queue = PartQueue()
        let isOrdered = isOrdered ?? info.isOrdered
        let width = min(max(parallelism, 1), max(info.endpoints.count, 1))
        let task = Task {
            do {
                if isOrdered {
                    try await readInOrder(info.endpoints, width, options, into: queue)
                } else {
                    try await readAsTheyCome(info.endpoints, width, options, into: queue)
                }
                queue.end(nil)
            } catch let error as FlightError {
                queue.end(error)
            } catch {
                queue.end(.taskCancelled)
            }
        }
        return FlightPartReader(lease: PartLease(queue: queue, task: task))
    }

    /// The next endpoints are opened in advance; flow control holds their data back until they are read.
    private func readInOrder(
        _ endpoints: [FlightEndpoint], _ width: Int, _ options: FlightCallOptions,
        into queue: PartQueue
    ) async throws {
        try await withThrowingTaskGroup(of: (Int, FlightReader<FlightData>).self) { group in
            var opened: [Int: FlightReader<FlightData>] = [:]
            var next = 0
            func openNext() {
                guard next < endpoints.count else { return }
                let number = next
                next += 1
                group.addTask {
                    (number, try await self.doGet(endpoints[number], options: options))
                }
            }
            for _ in 0..<width { openNext() }
            for number in endpoints.indices {
                while opened[number] == nil, let (other, reader) = try await group.next() {
                    opened[other] = reader
                }
                guard let reader = opened.removeValue(forKey: number) else { return }
                for try await data in reader {
                    await queue.put(FlightPart(endpoint: number, data: data))
                }
                openNext()
            }
        }
    }

    private func readAsTheyCome(
        _ endpoints: [FlightEndpoint], _ width: Int, _ options: FlightCallOptions,
        into queue: PartQueue
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            var next = 0
            func readNext() {
                guard next < endpoints.count else { return }
                let number = next
                next += 1
                group.addTask {
                    let reader = try await self.doGet(endpoints[number], options: options)
                    for try await data in reader {
                        await queue.put(FlightPart(endpoint: number, data: data))
                    }
                }
            }
            for _ in 0..<width { readNext() }
            while try await group.next() != nil { readNext() }
        }
    }
}
