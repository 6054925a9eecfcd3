import MarbleRaft
import NIOCore

/// A journal in a snapshot (`docs/formats/change-journal.md`).
extension ChangeJournal {
    private static let byteCountMax: UInt64 = 1 << 48

    /// The records of journals, in the order of their IDs.
    static func records(of journals: [String: ChangeJournal]) -> [ByteBuffer] {
        journals.sorted { $0.value.begin < $1.value.begin }.map { $1.record(table: $0) }
    }

    private func record(table: String) -> ByteBuffer {
        var record = ByteBuffer()
        func write(_ numbers: UInt64...) {
            for number in numbers { record.writeInteger(number, endianness: .little) }
        }
        record.writeText(table)
        write(begin, isWhole ? 1 : 0, time.bits, expiredIndex, UInt64(rowByteCount))
        write(nameIndex, unlistedVacancyIndex, UInt64(segments.count))
        for segment in segments { write(segment.begin, segment.changesColumns ? 1 : 0) }
        write(UInt64(spans.count))
        for span in spans {
            write(span.lastIndex, span.firstTime.bits, span.lastTime.bits, UInt64(span.byteCount))
        }
        for vacancy in vacancies {
            write(vacancy.index)
            record.writeText(vacancy.name)
        }
        return record
    }

    /// Adds the journal of a record to a catalog that has all tables.
    static func restore(_ record: SnapshotRecord, into catalog: inout Catalog) throws(DatabaseError)
    {
        var record: SnapshotRecord = record
        let name: String = try record.text()
        func number() throws(DatabaseError) -> UInt64 { try record.integer(UInt64.self) }
        func time() throws(DatabaseError) -> CommitTime {
            CommitTime(microseconds: Int64(bitPattern: try number()))
        }
        func size() throws(DatabaseError) -> Int { Int(min(try number(), byteCountMax)) }
        var journal = ChangeJournal(
            begin: try number(), isWhole: try number() != 0, time: try time())
        (journal.expiredIndex, journal.rowByteCount) = (try number(), min(try size(), 1 << 30))
        (journal.nameIndex, journal.unlistedVacancyIndex) = (try number(), try number())
        journal.segments = []
        for _ in 0..<(try number()) {
            journal.segments.append(Segment(begin: try number(), changesColumns: try number() != 0))
        }
        for _ in 0..<(try number()) {
            journal.spans.append(
                Span(
                    lastIndex: try number(), firstTime: try time(), lastTime: try time(),
                    byteCount: try size()))
        }
        while record.byteCount > 0 {
            let index: RaftIndex = try number()
            journal.vacancies.append(Vacancy(name: try record.text(), index: index))
        }
        let hasSegments: Bool = journal.segments.allSatisfy { segment in
            catalog.byID[segment.tableID].map { JournalColumns.describes($0.schema) } == true
        }
        guard catalog.byName[name] != nil, !journal.segments.isEmpty, hasSegments,
            max(journal.lastIndex, journal.expiredIndex) < Segment.idFlag
        else {
            throw SnapshotRecord.damaged("the change journal of \"\(name)\" matches no tables")
        }
        catalog.journals[name] = journal
    }
}

extension CommitTime {
    fileprivate var bits: UInt64 { UInt64(bitPattern: microseconds) }
}
