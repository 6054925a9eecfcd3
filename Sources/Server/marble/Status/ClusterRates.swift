/// What a cluster does, from two looks at its nodes' metrics.
struct ClusterRates: Sendable {
    struct Node: Sendable {
        /// As JSON and the table name it, with its value: nil for what the node doesn't say.
        var values: [(key: String, value: Double?)]

        subscript(key: String) -> Double? { values.first { $0.key == key }?.value ?? nil }
    }

    /// Calls of one method, on all nodes.
    struct Method: Sendable {
        var name: String
        var callsPerSecond = 0.0
        var meanSeconds = 0.0
        /// Calls of over a second that have ended since the last look.
        var slowCallCount = 0.0
    }

    /// By node ID.
    var nodes: [Int64: Node] = [:]
    var methods: [Method] = []

    /// - Parameter seconds: the time between the two.
    init(_ before: [Int64: NodeMetrics], _ after: [Int64: NodeMetrics], seconds: Double) {
        // A node that has started again meanwhile counts from 0.
        func change(_ old: Double, _ new: Double) -> Double { new >= old ? new - old : new }
        var methods: [String: (calls: Double, time: Double, slow: Double)] = [:]
        for (nodeID, now) in after {
            guard let then = before[nodeID] else { continue }
            func rate(_ name: String) -> Double? {
                now.total(name).map { change(then.total(name) ?? 0, $0) / seconds }
            }
            func mean(_ name: String) -> Double? {
                let count = change(then.count(name), now.count(name))
                guard count > 0, let sum = now.total(name) else { return nil }
                return change(then.total(name) ?? 0, sum) / count
            }
            nodes[nodeID] = Node(values: [
                ("calls_per_second", rate("flight_server_calls_total")),
                ("entries_per_second", rate("raft_entries_applied_total")),
                ("received_bytes_per_second", rate("flight_server_bytes_received_total")),
                ("sent_bytes_per_second", rate("flight_server_bytes_sent_total")),
                ("log_sync_seconds", mean("log_sync_duration_seconds")),
                ("write_pause_share", rate("table_write_pause_seconds_total")),
                ("merging_bytes", now.total("table_merging_bytes")),
                ("memory_bytes", now.total("process_resident_memory_bytes")),
                ("disk_free_bytes", now.total("data_disk_free_bytes")),
            ])
            for sample in now["flight_server_call_duration_seconds"] {
                guard let name = sample.labels["method"] else { continue }
                func old(_ metric: String) -> NodeMetrics.Sample? {
                    then[metric].first { $0.labels["method"] == name }
                }
                let former = old("flight_server_call_duration_seconds")
                var method = methods[name] ?? (0, 0, 0)
                method.calls += change(former?.count ?? 0, sample.count)
                method.time += change(former?.value ?? 0, sample.value)
                let slow = "flight_server_slow_calls_total"
                if let count = now[slow].first(where: { $0.labels["method"] == name })?.value {
                    method.slow += change(old(slow)?.value ?? 0, count)
                }
                methods[name] = method
            }
        }
        self.methods = methods.filter { $0.value.calls > 0 }.map { name, method in
            Method(
                name: name, callsPerSecond: method.calls / seconds,
                meanSeconds: method.time / method.calls, slowCallCount: method.slow)
        }.sorted { ($0.callsPerSecond, $1.name) > ($1.callsPerSecond, $0.name) }
    }
}
