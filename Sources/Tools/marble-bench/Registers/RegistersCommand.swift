import ArgumentParser
import Foundation
import MarbleClient

/// The Swift client of `make chaos`, which says what to do and keeps the history.
struct RegistersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "registers",
        abstract: "Reads and writes rows with MarbleClient, as requested on standard input.",
        discussion: """
            Each line is a request in JSON, and is answered by a line with the rows that were read, or \
            with an error's code and message.
            """)

    private struct Row: Codable {
        var key: Int64
        var value: Int64?
    }

    private struct Request: Decodable {
        enum Operation: String, Decodable { case read, scan, write, delete }

        var endpoints: [String]
        var table: String
        var operation: Operation
        var row: Row
    }

    private struct Answer: Encodable {
        var rows: [Row] = []
        var code: String?
        var message: String?
    }

    func run() async throws {
        var databases: [[String]: MarbleDatabase] = [:]
        while let line = readLine() {
            let request = try JSONDecoder().decode(Request.self, from: Data(line.utf8))
            var answer = Answer()
            do {
                let database =
                    if let known = databases[request.endpoints] { known } else {
                        try await MarbleDatabase.connect(to: request.endpoints)
                    }
                databases[request.endpoints] = database
                answer.rows = try await carryOut(request, in: database)
            } catch let error as MarbleDatabaseError {
                answer = Answer(code: error.code.rawValue, message: error.message)
            }
            printLine(String(decoding: try JSONEncoder().encode(answer), as: UTF8.self))
        }
        for database in databases.values { await database.close() }
    }

    private func carryOut(_ request: Request, in database: MarbleDatabase) async throws -> [Row] {
        var rows: [Row] = []
        switch request.operation {
        case .read:
            let read = database.read(
                request.table, as: Row.self, where: "key = ?", [request.row.key])
            for try await row in read { rows.append(row) }
        case .scan:
            for try await batch in database.readInParallel(request.table) {
                rows += try ArrowRowDecoder().decode(from: batch) as [Row]
            }
        case .write: try await database.write([request.row], to: request.table)
        case .delete: try await database.delete([request.row], from: request.table)
        }
        return rows
    }
}
