extension MetricCatalog {
    static let node = [
        gauge("log_bytes", meaning: "What the log takes on the disk."),
        gauge("snapshots_bytes", meaning: "What the snapshots take on the disk."),
        gauge("table_files_bytes", meaning: "What the tables' files take on the disk."),
        gauge("data_disk_bytes", meaning: "The size of the disk of the data directory."),
        gauge("data_disk_free_bytes", meaning: "What is free on the disk of the data directory."),
        gauge(
            "process_resident_memory_bytes", meaning: "The memory that the process uses.",
            details: "On Linux"),
        gauge(
            "process_open_fds",
            meaning: "Files that the process has open, connections included."),
        gauge("process_max_fds", meaning: "Files that the process may have open."),
        gauge("tables", meaning: "How many tables there are."),
        gauge(
            "table_rows", by: "table", meaning: "Rows of a table, of the largest tables.",
            details: "Of up to 100"),
        gauge(
            "table_bytes", by: "table",
            meaning: "Memory that a table's rows take, of the largest tables.",
            details: "Of up to 100"),
        gauge(
            "table_files", by: "level", meaning: "Files of tables, by how large their runs are.",
            details:
                "The runs of a level are about eight times as large as those of the one before"),
        gauge(
            "table_file_rows", by: "level",
            meaning: "Rows in tables' files, overwritten and deleted ones included."),
        gauge(
            "table_file_dead_rows", by: "level",
            meaning: "Rows in tables' files that were overwritten or deleted."),
        gauge("table_sealed_bytes", meaning: "Rows in memory that wait for their files."),
        gauge("table_merging_bytes", meaning: "Files that wait to be merged."),
        gauge(
            "table_files_damaged",
            meaning:
                "Files of tables that this node's disk has damaged and no other node has replaced yet."
        ),
        counter(
            "table_written_bytes", meaning: "Bytes written to tables' files, merges included."),
        counter(
            "table_write_pause_seconds",
            meaning: "How long writes were held up because files couldn't keep up with them."),
        counter(
            "table_key_lookups", by: "result",
            meaning:
                "Keys that a file was asked for: its filter said no, it didn't have them, or it did.",
            details: "Results are `filtered`, `missed` and `found`"),
        counter("read_rows_scanned", meaning: "Rows that reads have looked at."),
        counter("read_rows_returned", meaning: "Rows that reads have returned."),
        gauge(
            "change_subscriptions", meaning: "Clients that follow a table's changes.",
            details: "See [changes](../usage/changes.md)"),
        gauge("marble_info", by: "version", meaning: "1; its label says the version."),
    ]
}
