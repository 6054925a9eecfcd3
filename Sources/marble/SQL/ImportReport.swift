import MarbleArrow
import MarbleFiles
import MarbleJSON
import NIOCore

/// The result of an import or of its preview, for programs.
struct ImportReport {
    let table: String
    let plan: ImportPlan
    /// For each file, the number of rows that this command wrote.
    var writtenCounts: [Int]
    /// What was noticed while writing.
    var notes: [String] = []

    init(table: String, plan: ImportPlan) {
        self.table = table
        self.plan = plan
        writtenCounts = plan.files.map { _ in 0 }
    }

    var json: String {
        let buffer: ByteBuffer = JSONWriter.object { writer in
            writer.member("table", table)
            writer.key("columns")
            writer.array(plan.schema.fields) { writer, field in
                writer.object { write(field, to: &$0) }
            }
            writer.key("files")
            writer.array(Array(plan.files.indices)) { writer, position in
                writer.object { writer in
                    writer.member("name", plan.files[position].name)
                    writer.member("rows", plan.files[position].rowCount)
                    writer.member("rows_written", writtenCounts[position])
                    writer.key("notes")
                    writer.array(plan.files[position].notes) { $0.value($1) }
                }
            }
            writer.key("notes")
            writer.array(plan.notes + notes) { $0.value($1) }
        }
        return String(buffer: buffer)
    }

    private func write(_ field: ArrowField, to writer: inout JSONWriter) {
        writer.member("name", field.name)
        writer.member("type", "\(field.type)")
        writer.key("null_markers")
        writer.object { writer in
            for (text, count) in plan.nullMarkers[field.name] ?? [] { writer.member(text, count) }
        }
    }
}
