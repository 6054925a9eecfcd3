package import MarbleRaft
package import NIOCore

/// What a node regularly tells the root's leader about itself and its shards (`docs/formats/shard-calls.md`).
package struct NodeReport: Sendable, Equatable {
    /// A shard that the node takes part in, or has a copy of.
    package struct Shard: Sendable, Equatable {
        package var shard: Int
        package var term: RaftTerm = 0
        package var isLeader = false
        package var firstIndex: RaftIndex = 0
        package var commitIndex: RaftIndex = 0
        /// The voters of the shard's latest membership; empty while that is joint, or not known to be committed.
        package var voters: [RaftNodeID] = []
        /// Of this node's copy, over all tables.
        package var rowCount: UInt64 = 0
        package var byteCount: UInt64 = 0
        /// The first root entry that the copy may lack in any table; 0 if it is current, or if there is none.
        package var staleIndex: RaftIndex = 0
        /// The progress of copying the shard to this node; both are 0 unless that is in progress.
        package var copiedByteCount: UInt64 = 0
        package var copyByteCount: UInt64 = 0

        package init(shard: Int) { self.shard = shard }
    }

    package var nodeID: RaftNodeID
    /// The setting `zone`; empty for none.
    package var zone = ""
    /// The setting `shard_replicas`.
    package var replicaCount = 3
    /// False while the node can't take part in a quorum: it has lost durable state, is stopping, or its disk is full.
    package var isEligible = true
    /// The root's applied index.
    package var appliedIndex: RaftIndex = 0
    /// How many shards the node's tables have at that index; 0 while its database isn't distributed, and for a witness.
    package var shardCount = 0
    /// The shards that the node has a current copy of, in all tables.
    package var held: ShardSet = []
    /// Those of them that it would also have after a restart.
    package var secured: ShardSet = []
    package var diskFreeByteCount: UInt64 = 0
    package var diskByteCount: UInt64 = 0
    package var shards: [Shard] = []
    /// It follows the report's bytes, where version 0.3 ignores it. Empty for a node of that version.
    package var condition: NodeCondition = NodeCondition()

    package init(nodeID: RaftNodeID) { self.nodeID = nodeID }

    package subscript(shard number: Int) -> Shard? { shards.first { $0.shard == number } }

    // MARK: Bytes

    package func write(to buffer: inout ByteBuffer) {
        buffer.writeVarints([
            nodeID, UInt64(replicaCount), isEligible ? 1 : 0, appliedIndex, UInt64(shardCount),
            held.rawValue, secured.rawValue, diskFreeByteCount, diskByteCount,
            UInt64(zone.utf8.count), UInt64(shards.count),
        ])
        buffer.writeString(zone)
        for shard in shards {
            buffer.writeVarints([
                UInt64(shard.shard), shard.term, shard.isLeader ? 1 : 0, shard.firstIndex,
                shard.commitIndex, shard.rowCount, shard.byteCount, shard.staleIndex,
                shard.copiedByteCount, shard.copyByteCount, UInt64(shard.voters.count),
            ])
            buffer.writeVarints(shard.voters)
        }
    }

    /// Reads a report, and leaves what follows it; nil if the bytes are malformed.
    package init?(reading buffer: inout ByteBuffer) {
        guard let head = buffer.readVarints(11), head[1] <= 64, head[4] <= ShardPool.countMax,
            head[10] <= ShardPool.countMax,
            let zone = buffer.readString(length: Int(clamping: head[9]))
        else { return nil }
        (nodeID, replicaCount, isEligible) = (head[0], Int(head[1]), head[2] == 1)
        (appliedIndex, shardCount) = (head[3], Int(head[4]))
        (held, secured) = (ShardSet(rawValue: head[5]), ShardSet(rawValue: head[6]))
        (diskFreeByteCount, diskByteCount, self.zone) = (head[7], head[8], zone)
        for _ in 0..<head[10] {
            guard let fields = buffer.readVarints(11), fields[0] < ShardPool.countMax,
                let voters = buffer.readVarints(fields[10])
            else { return nil }
            var shard = Shard(shard: Int(fields[0]))
            (shard.term, shard.isLeader, shard.voters) = (fields[1], fields[2] == 1, voters)
            (shard.firstIndex, shard.commitIndex) = (fields[3], fields[4])
            (shard.rowCount, shard.byteCount, shard.staleIndex) = (fields[5], fields[6], fields[7])
            (shard.copiedByteCount, shard.copyByteCount) = (fields[8], fields[9])
            shards.append(shard)
        }
    }
}

extension ByteBuffer {
    /// Writes unsigned LEB128 numbers.
    mutating func writeVarints(_ numbers: [UInt64]) {
        for var number in numbers {
            while number >= 0x80 {
                writeInteger(UInt8(truncatingIfNeeded: number) | 0x80)
                number >>= 7
            }
            writeInteger(UInt8(number))
        }
    }

    /// Nil if there are fewer.
    mutating func readVarints(_ count: UInt64) -> [UInt64]? {
        guard count <= readableBytes else { return nil }
        var numbers: [UInt64] = []
        numbers.reserveCapacity(Int(count))
        var (number, shift): (UInt64, UInt64) = (0, 0)
        while numbers.count < count {
            guard shift < 64, let byte = readInteger(as: UInt8.self) else { return nil }
            number |= UInt64(byte & 0x7F) << shift
            shift += 7
            guard byte < 0x80 else { continue }
            numbers.append(number)
            (number, shift) = (0, 0)
        }
        return numbers
    }
}
