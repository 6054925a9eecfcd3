// The table of nodes.

import { $, make, say, show } from "./dom.js";
import { age, bytes, capitalized, count, known, numbers } from "./format.js";

const tones = { live: "good", "catching up": "warning", "not voting": "warning", reachable: "unknown", unknown: "unknown" };

/** A cell whose value can be unknown (null), or come from a report that is out of date. */
function figure(value, format, isOld = false) {
    const isLast = isOld && value !== null;
    return make("td", { class: value === null || isOld ? "number unknown" : "number" }, isLast ? "was " : "", known(value, format));
}

function role(node, { leader }) {
    const facts = [node.id === leader ? "leader" : node.isLearner ? "learner" : "voter"];
    if (node.isWitness) facts.push("witness");
    if (node.isDraining) facts.push("draining");
    return facts.join(", ");
}

function nameCell({ id, endpoint, isHere }) {
    // Every node serves this page.
    const place = isHere ? `${endpoint} (this node)` : make("a", { href: `${location.protocol}//${endpoint}/` }, endpoint);
    return make("th", { scope: "row" }, make("b", {}, String(id)), " ", place);
}

function stateCell({ state, reason }, { isOld }) {
    if (isOld) return make("td", { class: "state unknown" }, `was ${state}`);
    return make("td", { class: `state ${tones[state] ?? "critical"}` }, state, reason ? make("small", {}, reason) : "");
}

function diskCell({ disk }, { isOld }) {
    return figure(disk, ({ free, total }) => `${bytes(free)} of ${bytes(total)}`, isOld || disk?.isOld);
}

/** The columns that apply to this cluster, as `[heading, cell(node), isNumber]`. */
function columnsOf(cluster) {
    const { nodes, shards, areShardsOld, isOld } = cluster;
    const hasShards = shards.length > 0;
    const shardCount = (test, isOld) => figure(shards.filter(test).length, numbers.format, isOld);
    // Nodes that this node is cut off from may still lead shards.
    const leaders = ({ id, isAbsent }) =>
        (isAbsent && cluster.leader === null ? figure(null) : shardCount(({ leader }) => leader === id, areShardsOld));
    return [
        ["Node", nameCell],
        ["State", (node) => stateCell(node, cluster)],
        ["Role", (node) => make("td", {}, role(node, cluster))],
        nodes.some(({ zone }) => zone) && ["Zone", ({ zone }) => make("td", { class: zone === null && "unknown" }, zone ?? "unknown")],
        cluster.leader === cluster.id && ["Lag", ({ lag }) => figure(lag, numbers.format, isOld), true],
        hasShards && ["Replicas", ({ id }) => shardCount(({ replicas }) => replicas.includes(id), isOld), true],
        hasShards && ["Leaders", leaders, true],
        cluster.reports?.distributed && ["Shard data", (node) => figure(node.bytes, bytes, node.isReportOld), true],
        ["Memory", ({ memory, isAbsent }) => figure(memory, bytes, isOld || isAbsent), true],
        ["Disk free", (node) => diskCell(node, cluster), true],
        nodes.some(({ scrubAge }) => scrubAge !== null) && ["Scrub age", ({ scrubAge }) => figure(scrubAge, age, isOld), true],
    ].filter(Boolean);
}

function summarize({ id, nodes, leader, assessment }) {
    if (!assessment) return "The state of the nodes is unknown.";
    const reachable = `${nodes.filter(({ isAbsent }) => !isAbsent).length} of ${count(nodes.length, "node")} reachable.`;
    if (leader === null) return `${reachable} No leader is known.`;
    const lag = leader === id ? ". Lag is in log entries" : "; its page shows the replication lag";
    return `${reachable} Node ${leader} is the leader${lag}. ${capitalized(assessment.summary)}.`;
}

export function showNodes(cluster) {
    const columns = columnsOf(cluster);
    const heads = columns.map(([heading, , isNumber]) => make("th", { scope: "col", class: isNumber ? "number" : null }, heading));
    show($("members").tHead.rows[0], heads);
    const body = $("members").tBodies[0];
    while (body.rows.length > cluster.nodes.length) body.deleteRow(-1);
    cluster.nodes.forEach((node, position) => show(body.rows[position] ?? body.insertRow(), columns.map(([, cell]) => cell(node))));
    say($("cluster-note"), (cluster.isOld ? "Last known: " : "") + summarize(cluster));
}
