import MarbleCluster
import MarbleFlight
import NIOCore

/// Requests table files ahead of their turn, so that a backup does not wait a round trip for each.
struct FileRequests {
    typealias Reader = FlightReader<FlightData>

    /// A large file is requested in its turn: unread, it would hold a flow-control window of memory.
    private static let earlyByteCountMax: UInt64 = 1 << 20

    private let client: FlightClient
    private var unrequested: ArraySlice<RaftStateFile>
    private var requested: CircularBuffer<(file: RaftStateFile, reader: Task<Reader, any Error>)> =
        []
    private var window: ParallelFiles.Window = ParallelFiles.Window()

    init(_ files: [RaftStateFile], from client: FlightClient) {
        self.client = client
        unrequested = files[...]
    }

    /// The next file and its parts; nil after the last.
    mutating func next() async throws -> (file: RaftStateFile, parts: Reader)? {
        while let file = unrequested.first,
            requested.isEmpty || file.byteCount <= Self.earlyByteCountMax, window.admit(file)
        {
            unrequested.removeFirst()
            requested.append(
                (file, Task { [client] in try await client.doGet(.stateFile(file, at: 0)) }))
        }
        guard let (file, reader) = requested.popFirst() else { return nil }
        window.release(file)
        return try await withTaskCancellationHandler {
            (file, try await reader.value)
        } onCancel: {
            reader.cancel()
        }
    }

    /// Cancels the requests whose files were not read.
    mutating func cancel() {
        while let request = requested.popFirst() { request.reader.cancel() }
    }
}
