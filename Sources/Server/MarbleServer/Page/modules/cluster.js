// Combines the responses of `status`, `metrics` and `balance` into one description of the cluster.
// The node judges the cluster; this module only marks what is out of date.
// Null means unknown throughout. Nothing here accesses the page or the clock.

/** The nodes' reports, which the leader collects and `balance` returns, with their age in milliseconds. */
function reportsOf(balance, now) {
    if (!balance.value) return null;
    const viewAge = balance.value.view_age_ms;
    return {
        ...balance.value,
        age: viewAge === null ? null : viewAge + Math.max(0, now - balance.receivedAt),
        isOld: balance.isOld(now) || !balance.value.view_current,
    };
}

function gauge(metrics, name) {
    return metrics?.metrics.find((each) => each.name === name)?.value ?? null;
}

/** The memory of this node from its metrics, or that of another node from its condition. */
function memoryOf(isHere, assessed, metrics) {
    return (isHere ? gauge(metrics, "process_resident_memory_bytes") : null) ?? assessed?.condition?.memory_bytes ?? null;
}

function stateOf({ id, leader, reports }, assessed, report) {
    if (!assessed) return "unknown";
    if (assessed.state === "down" && report?.state === "dead") return "dead";
    if (assessed.state !== "live") return assessed.state.replace("_", " ");
    if (assessed.node_id === id) return leader === null ? "no leader" : "live";
    return leader === null || (reports.distributed && reports.isOld) ? "reachable" : "live";
}

/** Only the leader knows the lag. A match index of 0 means that the member hasn't responded to this leader yet. */
function lagOf({ id, leader }, root, member) {
    if (leader !== id) return null;
    if (member.node_id === id) return Math.max(0, root.commit_index - root.applied_index);
    return member.match_index ? Math.max(0, root.commit_index - member.match_index) : null;
}

function describeNode(cluster, root, member, metrics) {
    const { reports } = cluster;
    const isHere = member.node_id === cluster.id;
    const report = reports?.nodes.find(({ node_id }) => node_id === member.node_id);
    const assessed = cluster.assessment?.nodes.find(({ node_id }) => node_id === member.node_id);
    const state = stateOf(cluster, assessed, report);
    const isAbsent = assessed?.state === "down";
    // Every report includes the size of the disk.
    const hasReported = Boolean(report?.disk_total_bytes);
    const isReportOld = hasReported && (reports.isOld || isAbsent);
    let disk = hasReported ? { free: report.disk_free_bytes, total: report.disk_total_bytes, isOld: isReportOld } : null;
    if (assessed?.condition?.disk_total_bytes && !isAbsent) {
        disk = { free: assessed.condition.disk_free_bytes, total: assessed.condition.disk_total_bytes, isOld: false };
    }
    if (isHere && gauge(metrics, "data_disk_bytes")) {
        disk = { free: gauge(metrics, "data_disk_free_bytes"), total: gauge(metrics, "data_disk_bytes"), isOld: false };
    }
    return {
        id: member.node_id,
        endpoint: report?.client_endpoint || member.endpoint,
        isHere,
        state,
        isAbsent,
        reason: assessed?.condition?.stall ?? member.reason ?? null,
        scrubAge: assessed?.condition?.scrub_age_ms ?? null,
        isLearner: member.kind === "learner",
        isWitness: member.witness === true,
        isDraining: report?.state === "draining" || member.membership === "leaving",
        zone: hasReported ? report.zone || "" : null,
        bytes: hasReported ? report.bytes : null,
        isReportOld,
        disk,
        memory: memoryOf(isHere, assessed, metrics),
        lag: lagOf(cluster, root, member),
    };
}

const shardStates = {
    no_holder: "no current copy",
    no_quorum: "no quorum",
    no_leader: "no leader",
    under_replicated: "degraded",
    unreported: "unknown",
};

/** Adds `state`, from the first and most severe of the problems that name the shard. */
function describeShard(shard, problems, isOld) {
    const condition = problems.find(({ shards }) => shards.includes(shard.shard))?.condition;
    const state = isOld ? "unknown" : shardStates[condition] ?? "healthy";
    return {
        ...shard,
        ...(shard.holders.length === 0 && { rows: null, bytes: null }),
        leader: ["no_quorum", "no_leader"].includes(condition) ? null : shard.leader,
        replicas: shard.replicas.filter((id) => !shard.learners.includes(id)),
        state,
        isUnavailable: ["no current copy", "no quorum", "no leader"].includes(state),
    };
}

/** Takes a `Source` for each action. Returns null until `status` has responded. */
export function describeCluster(sources, now) {
    const status = sources.status.value;
    if (!status) return null;
    const isOld = sources.status.isOld(now);
    // While the node is silent, everything is described as it was last seen.
    const seenAt = isOld ? sources.status.receivedAt : now;
    const [balance, metrics] = [sources.balance, sources.metrics].map((each) => (isOld ? each.value : each.current(now)));
    const [root] = status.groups;
    const cluster = {
        id: status.node_id,
        isOld,
        seenAt,
        assessment: balance?.assessment ?? null,
        leader: balance?.assessment.leader ?? null,
        reports: reportsOf(sources.balance, now),
        failures: [sources.metrics, sources.balance]
            .filter(({ error }) => !isOld && error && !error.isSilence)
            .map(({ action, error }) => ({ action, message: error.message })),
    };
    const { reports } = cluster;
    // Reports arrive through the leader.
    if (reports && cluster.leader === null) reports.isOld = true;
    const nodes = root.members.map((member) => describeNode(cluster, root, member, metrics));
    const areShardsOld = isOld || !balance || (reports.distributed && reports.isOld);
    const shards = (reports?.shards ?? []).map((shard) => describeShard(shard, reports.problems, areShardsOld));
    return { ...cluster, nodes, shards, areShardsOld };
}
