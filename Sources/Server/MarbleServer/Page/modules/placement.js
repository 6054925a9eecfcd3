// The shards: a summary, a map of their replicas by node, and a table of details.

import { $, make, say, show } from "./dom.js";
import { bytes, count, known, named, numbers } from "./format.js";

/** What a node can be to a shard, by CSS class. The symbols make the map readable without colors. */
const marks = {
    leader: ["●", "leader"],
    replica: ["○", "replica"],
    learner: ["+", "learner (joining or leaving)"],
    outdated: ["!", "no vote or no current copy"],
    offline: ["×", "offline"],
};

function markOf(shard, node) {
    const isReplica = shard.replicas.includes(node.id);
    if (!isReplica && !shard.learners.includes(node.id)) return null;
    if (node.isAbsent) return "offline";
    if (shard.missing.includes(node.id)) return "outdated";
    if (shard.leader === node.id) return "leader";
    return isReplica ? "replica" : "learner";
}

function toneOf({ state, isUnavailable }) {
    return isUnavailable ? "critical" : { healthy: "good", degraded: "warning", unknown: "unknown" }[state];
}

function mapRow(node, shards) {
    const cells = shards.map((shard) => {
        const mark = markOf(shard, node);
        if (!mark) return make("td", { class: shard.isUnavailable && "unavailable" });
        const [symbol, meaning] = marks[mark];
        return make("td", { class: mark, title: `Shard ${shard.shard} on node ${node.id}: ${meaning}` }, symbol);
    });
    const label = `Node ${node.id}${node.zone ? ` · ${node.zone}` : ""}`;
    return make("tr", {}, make("th", { scope: "row", class: node.isAbsent && "critical", title: label }, label), ...cells);
}

function showMap({ nodes, shards }) {
    const heads = shards.map((shard) =>
        make("th", { scope: "col", class: toneOf(shard), title: `Shard ${shard.shard}: ${shard.state}` }, String(shard.shard)));
    const map = $("shard-map");
    map.classList.toggle("dense", shards.length > 32);
    show(map.tHead.rows[0], [make("td"), ...heads]);
    // The nodes of a zone are adjacent, so that the failure of a zone is a band.
    const byZone = [...nodes].sort((one, other) => (one.zone ?? "").localeCompare(other.zone ?? "") || one.id - other.id);
    show(map.tBodies[0], byZone.map((node) => mapRow(node, shards)));
    show($("shard-legend"), Object.entries(marks).map(([mark, [symbol, meaning]]) =>
        make("li", {}, make("span", { class: mark }, symbol), meaning)));
}

function detailRow(shard) {
    const { leader, state, reason } = shard;
    return make("tr", {},
        make("td", {}, String(shard.shard)),
        make("td", {}, state === "unknown" ? "unknown" : leader === null ? "none" : `node ${leader}`),
        make("td", { class: "number" }, known(shard.rows)),
        make("td", { class: "number" }, known(shard.bytes, bytes)),
        make("td", { class: `state ${toneOf(shard)}` }, state, reason && state !== "unknown" ? make("small", {}, reason) : ""),
        make("td", {}, named("node", shard.replicas)));
}

function summarize({ shards, areShardsOld }) {
    const all = count(shards.length, "shard");
    if (areShardsOld) return `The current state of the ${all} is unknown.`;
    return `${numbers.format(shards.filter(({ leader }) => leader !== null).length)} of ${all} have a leader.`;
}

/** What the section was built from. A large map is too expensive to build every second. */
let drawn = null;

export function showShards(cluster) {
    const { shards, nodes, areShardsOld } = cluster;
    $("shards").hidden = shards.length === 0;
    $("shards").classList.toggle("old", areShardsOld);
    const content = JSON.stringify([shards, nodes.map(({ id, zone, isAbsent }) => [id, zone, isAbsent])]);
    if (content === drawn) return;
    drawn = content;
    say($("shards-note"), summarize(cluster));
    showMap(cluster);
    show($("shard-details").tBodies[0], shards.map(detailRow));
}
