package import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// Names a part of a snapshot's file: `raft.snapshot/<group>/<index>/<term>/<offset>`.
struct SnapshotTicket {
    var group: RaftGroupID
    var name: SnapshotStore.Name
    var offset: UInt64

    init(group: RaftGroupID, name: SnapshotStore.Name, offset: UInt64) {
        self.group = group
        self.name = name
        self.offset = offset
    }

    init?(_ ticket: FlightTicket) {
        guard ticket.bytes.readableBytes <= 128 else { return nil }
        let parts = String(buffer: ticket.bytes).split(separator: "/")
        guard parts.count == 5, parts[0] == RaftWire.snapshotTicketHead,
            let group = UInt64(parts[1]), let index = UInt64(parts[2]),
            let term = UInt64(parts[3]), let offset = UInt64(parts[4])
        else { return nil }
        self.init(
            group: group, name: SnapshotStore.Name(index: index, term: term), offset: offset)
    }

    var ticket: FlightTicket {
        let text =
            "\(RaftWire.snapshotTicketHead)/\(group)/\(name.index)/\(name.term)/\(offset)"
        return FlightTicket(ByteBuffer(string: text))
    }
}

/// Names a part of a file that a snapshot names: `raft.file/<group>/<offset>/<file>`.
struct StateFileTicket {
    var group: RaftGroupID
    var name: String
    var offset: UInt64

    init(group: RaftGroupID, name: String, offset: UInt64) {
        self.group = group
        self.name = name
        self.offset = offset
    }

    init?(_ ticket: FlightTicket) {
        guard ticket.bytes.readableBytes <= 512 else { return nil }
        let parts = String(buffer: ticket.bytes).split(separator: "/")
        guard parts.count == 4, parts[0] == RaftWire.stateFileTicketHead,
            let group = UInt64(parts[1]), let offset = UInt64(parts[2])
        else { return nil }
        self.init(group: group, name: String(parts[3]), offset: offset)
    }

    var ticket: FlightTicket {
        let text = "\(RaftWire.stateFileTicketHead)/\(group)/\(offset)/\(name)"
        return FlightTicket(ByteBuffer(string: text))
    }
}

extension FlightTicket {
    /// Reads a file that a snapshot names, from an offset on. Needs the role of an administrator.
    package static func stateFile(_ file: RaftStateFile, at offset: UInt64) -> FlightTicket {
        StateFileTicket(group: RaftServer.groupID, name: file.name, offset: offset).ticket
    }
}
