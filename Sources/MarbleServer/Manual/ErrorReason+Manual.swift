internal import MarbleFlight

extension ErrorReason {
    static var manualTable: ManualTable {
        ManualTable(
            name: "reasons", columns: ["reason", "status", "meaning and remedy"],
            rows: catalog.map { ["`\($0.reason)`", "`\($0.status)`", $0.remedy] })
    }
}
