import MarbleArrow
import MarbleFiles
import MarbleJSON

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
        JSONWriter.line { writer in
            writer.member("table", table)
            writer.member("columns", objects: plan.schema.fields) { writer, field in
                writer.member("name", field.name)
                writer.member("type", "\(field.type)")
                writer.key("null_markers")
                writer.object {
                    for (text, count) in plan.nullMarkers[field.name] ?? [] {
                        $0.member(text, count)
                    }
                }
            }
            writer.member("files", objects: plan.files.indices) { writer, position in
                writer.member("name", plan.files[position].name)
                writer.member("rows", plan.files[position].rowCount)
                writer.member("rows_written", writtenCounts[position])
                writer.key("notes")
                writer.array(plan.files[position].notes) { $0.value($1) }
            }
            writer.key("notes")
            writer.array(plan.notes + notes) { $0.value($1) }
        }
    }
}
