// The shards of the cluster, as the node that serves the page sees them.

/** Returns the samples of a gauge with the label `shard`, by shard number. */
function byShard(metrics, gauge) {
    const samples = metrics.filter(({ name }) => name === gauge);
    return new Map(samples.map(({ labels, value }) => [Number(labels.shard), value]));
}

/** Combines the answers of the actions `status` and `metrics` into one object per shard. */
function describeShards(status, metrics) {
    const rows = byShard(metrics, "shard_rows");
    const bytes = byShard(metrics, "shard_bytes");
    // The first group is the root.
    return status.groups.slice(1).map(({ shard, leader }) => ({
        shard,
        leader: leader ? leader.node_id : null,
        rows: rows.get(shard),
        bytes: bytes.get(shard),
    }));
}

/** Says whether all shards have a leader, and how many shards each node leads. */
function summarize(shards) {
    const leaders = shards.map(({ leader }) => leader).filter((leader) => leader !== null);
    const spread = [...new Set(leaders)]
        .sort((one, other) => one - other)
        .map((node) => `${leaders.filter((leader) => leader === node).length} on node ${node}`);
    const state = `${leaders.length} of ${shards.length} shards have a leader`;
    return spread.length === 0 ? `${state}.` : `${state}: ${spread.join(", ")}.`;
}

/** Leaves an unchanged element alone, so that the reader's selection survives a refresh. */
function setText(element, text) {
    if (element.textContent !== text) element.textContent = text;
}

/**
 * Shows the shards in `section`, which contains a paragraph and a table body.
 * `format.rows` and `format.bytes` convert numbers to strings.
 */
export function showShards(section, status, metrics, format) {
    const shards = describeShards(status, metrics);
    setText(section.querySelector("p"), summarize(shards));
    const body = section.querySelector("tbody");
    while (body.rows.length > shards.length) body.deleteRow(-1);
    shards.forEach(({ shard, leader, rows, bytes }, position) => {
        const row = body.rows[position] || body.insertRow();
        row.classList.toggle("ill", leader === null);
        const texts = [
            String(shard),
            leader === null ? "none" : `node ${leader}`,
            // The gauges may not cover a shard that has just been created.
            rows === undefined ? "–" : format.rows(rows),
            bytes === undefined ? "–" : format.bytes(bytes),
            leader === null ? "no leader" : "healthy",
        ];
        texts.forEach((text, column) => setText(row.cells[column] || row.insertCell(), text));
    });
}
