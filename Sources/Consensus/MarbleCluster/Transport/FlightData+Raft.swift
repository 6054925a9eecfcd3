internal import MarbleFlight
internal import MarbleReplication

extension FlightData {
    /// What a message between nodes says beside its entries.
    func raftEnvelope() throws(FlightError) -> RaftEnvelope {
        do throws(RaftError) { return try RaftEnvelope(decoding: appMetadata) } catch {
            throw FlightError(malformed: error)
        }
    }

    /// The envelope's messages, with the entries that this message has for them.
    func raftBatch(_ envelope: RaftEnvelope) throws(FlightError) -> RaftBatch {
        do throws(RaftError) {
            return try envelope.batch(header: dataHeader, body: dataBody)
        } catch {
            throw FlightError(malformed: error)
        }
    }
}

extension FlightError {
    /// What a peer is told whose message can't be read.
    fileprivate init(malformed error: RaftError) {
        self.init(.invalidArgument, error.message, cause: error)
    }
}
