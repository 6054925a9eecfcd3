// Combines the responses of `status`, `health`, `metrics` and `balance` into one description of the cluster.
// Null means unknown throughout. Nothing here accesses the page or the clock.

/** The Raft group's leader, unless this node has lost contact with it. */
function leaderOf(group) {
    const leader = group.members.find(({ node_id }) => node_id === group.leader?.node_id);
    return leader?.healthy ? leader.node_id : null;
}

function quorumOf(root) {
    const voters = root.members.filter(({ membership }) => membership === "voter");
    const reachable = voters.filter(({ healthy }) => healthy).length;
    const required = Math.floor(voters.length / 2) + 1;
    return { voters: voters.length, reachable, required, isLost: reachable < required };
}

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

function gauge(metrics, name, shard) {
    return metrics?.metrics.find((each) => each.name === name && each.labels.shard === shard?.toString())?.value ?? null;
}

/** The unhealthy components of this node itself, as opposed to its peers and the shards. */
function flawsOf(health) {
    return Object.entries(health?.components ?? {})
        .filter(([name, { healthy }]) => !healthy && name !== "shards" && !name.startsWith("peer "))
        .map(([name, { reason }]) => ({ name, reason }));
}

/** `status` always lists the node itself as healthy, so its state is derived from other facts. */
function ownState({ quorum, leader, flaws }, health) {
    if (quorum.isLost) return "no quorum";
    if (leader === null || health?.ready === false) return "not ready";
    if (!health) return "unknown";
    return flaws.length > 0 ? "degraded" : "live";
}

function peerState({ leader, reports }, member, report) {
    if (report?.live === false && !reports.isOld) return report.state === "dead" ? "dead" : "down";
    if (!member.healthy) return "unreachable";
    // An open connection doesn't show that a node can serve.
    return leader === null || (reports?.distributed && reports.isOld) ? "reachable" : "live";
}

/** Only the leader knows the lag. A match index of 0 means that the member hasn't responded to this leader yet. */
function lagOf({ id, leader, quorum }, root, member) {
    if (leader !== id || quorum.isLost) return null;
    if (member.node_id === id) return Math.max(0, root.commit_index - root.applied_index);
    return member.match_index ? Math.max(0, root.commit_index - member.match_index) : null;
}

function describeNode(cluster, root, member, health, metrics) {
    const { reports } = cluster;
    const isHere = member.node_id === cluster.id;
    const report = reports?.nodes.find(({ node_id }) => node_id === member.node_id);
    const state = isHere ? ownState(cluster, health) : peerState(cluster, member, report);
    const isAbsent = ["unreachable", "down", "dead"].includes(state);
    // Every report includes the size of the disk.
    const hasReported = Boolean(report?.disk_total_bytes);
    const isReportOld = hasReported && (reports.isOld || isAbsent);
    let disk = hasReported ? { free: report.disk_free_bytes, total: report.disk_total_bytes, isOld: isReportOld } : null;
    if (isHere && gauge(metrics, "data_disk_bytes")) {
        disk = { free: gauge(metrics, "data_disk_free_bytes"), total: gauge(metrics, "data_disk_bytes"), isOld: false };
    }
    return {
        id: member.node_id,
        endpoint: report?.client_endpoint || member.endpoint,
        isHere,
        state,
        isAbsent,
        reason: member.reason ?? null,
        isLearner: member.kind === "learner",
        isWitness: member.witness === true,
        isDraining: report?.state === "draining" || member.membership === "leaving",
        zone: hasReported ? report.zone || "" : null,
        bytes: hasReported ? report.bytes : null,
        isReportOld,
        disk,
        lag: lagOf(cluster, root, member),
    };
}

/** The shards of a cluster in which every node has every shard, from this node's own Raft groups. */
function localShards(groups, metrics) {
    return groups.map((group) => {
        const voters = group.members.filter(({ membership }) => membership !== "learner");
        const ids = (members) => members.map(({ node_id }) => node_id);
        return {
            shard: group.shard,
            leader: quorumOf(group).isLost ? null : leaderOf(group),
            replicas: ids(voters),
            learners: ids(group.members.filter((member) => !voters.includes(member))),
            holders: ids(group.members.filter(({ healthy, witness }) => healthy && !witness)),
            rows: gauge(metrics, "shard_rows", group.shard),
            bytes: gauge(metrics, "shard_bytes", group.shard),
            healthy: true,
        };
    });
}

/** Adds `state`, and `missing`: the replicas that are absent or have no current copy. */
function judgeShard(shard, nodes, isUnknown) {
    const isAbsent = (id) => nodes.get(id)?.isAbsent ?? true;
    const lacksCopy = (id) => !shard.holders.includes(id) && !nodes.get(id).isWitness;
    const missing = shard.replicas.filter((id) => isAbsent(id) || lacksCopy(id));
    const leader = shard.available === false && shard.holders.length > 0 ? null : shard.leader;
    let state = "healthy";
    if (isUnknown) state = "unknown";
    else if (shard.holders.length === 0) state = "no current copy";
    else if (leader === null) state = "no leader";
    else if (missing.length > 0 || !shard.healthy) state = "degraded";
    const size = shard.holders.length === 0 ? { rows: null, bytes: null } : {};
    return { ...shard, ...size, leader, missing, state, isUnavailable: ["no leader", "no current copy"].includes(state) };
}

/** Takes a `Source` for each action. Returns null until `status` has responded. */
export function describeCluster(sources, now) {
    const status = sources.status.value;
    if (!status) return null;
    const isOld = sources.status.isOld(now);
    // While the node is silent, everything is described as it was last seen.
    const seenAt = isOld ? sources.status.receivedAt : now;
    const [health, metrics] = [sources.health, sources.metrics].map((each) => (isOld ? each.value : each.current(now)));
    const [root, ...groups] = status.groups;
    const quorum = quorumOf(root);
    const cluster = {
        id: status.node_id,
        isOld,
        seenAt,
        quorum,
        leader: quorum.isLost ? null : leaderOf(root),
        flaws: flawsOf(health),
        reports: reportsOf(sources.balance, now),
        failures: [sources.health, sources.metrics, sources.balance]
            .filter(({ error }) => !isOld && error && !error.isSilence)
            .map(({ action, error }) => ({ action, message: error.message })),
    };
    const { reports } = cluster;
    // Reports arrive through the leader.
    if (reports && cluster.leader === null) reports.isOld = true;
    const nodes = root.members.map((member) => describeNode(cluster, root, member, health, metrics));
    const byID = new Map(nodes.map((node) => [node.id, node]));
    const areShardsOld = isOld || Boolean(reports?.distributed && reports.isOld);
    const unreported = reports?.problems.flatMap(({ condition, shards }) => (condition === "unreported" ? shards : [])) ?? [];
    // In a distributed cluster, `status` lists only this node's shards.
    const shards = (reports?.distributed ? reports.shards : status.distributed ? [] : localShards(groups, metrics))
        .map((shard) => judgeShard(shard, byID, areShardsOld || unreported.includes(shard.shard)));
    return { ...cluster, nodes, shards, areShardsOld };
}
