// The statement at the top of the page: what is wrong, and which nodes and shards are involved.

import { $, make, show } from "./dom.js";
import { bytes, capitalized, count, named } from "./format.js";

const critical = (title, detail) => ({ severity: "critical", title, detail });
const warning = (title, detail) => ({ severity: "warning", title, detail });
const ids = (nodes) => nodes.map(({ id }) => id);
const numbersOf = (shards) => shards.map(({ shard }) => shard);
const verb = (things, one, several) => (things.length === 1 ? one : several);

/** The same thresholds as in the Prometheus alert rules. Returns "critical", "warning" or null. */
export function diskSeverity({ free, total }) {
    if (free / total < 0.05) return "critical";
    return free / total < 0.2 ? "warning" : null;
}

function leadership({ quorum, leader }) {
    const effect = "Writes and linearizable reads fail on this node";
    if (quorum.isLost) {
        return [critical(
            `No quorum: this node reaches ${quorum.reachable} of ${count(quorum.voters, "voter")}, and needs ${quorum.required}.`,
            `${effect}. Start the missing nodes, or check the network.`)];
    }
    return leader === null ? [critical("This node has no leader.", `${effect} until a leader is elected.`)] : [];
}

/** Says which of the shards' replicas are missing, and why. */
function missingReplicas(shards, nodes) {
    const missing = [...new Set(shards.flatMap((shard) => shard.missing))];
    const stale = missing.filter((id) => nodes.some((node) => node.id === id && !node.isAbsent));
    const absent = missing.filter((id) => !stale.includes(id));
    return [
        absent.length > 0 && `Replicas are offline on ${named("node", absent)}.`,
        stale.length > 0 && `No current copy is known on ${named("node", stale)}.`,
    ].filter(Boolean).join(" ");
}

function shardProblems({ shards, nodes, reports }) {
    const kinds = [
        ["no leader", critical, "no known leader", "Writes to these shards fail."],
        ["no current copy", critical, "no current copy", "Reads of these shards fail."],
        ["degraded", warning, "reduced redundancy", ""],
    ];
    return kinds.flatMap(([state, problem, lack, effect]) => {
        const affected = shards.filter((shard) => shard.state === state);
        if (affected.length === 0) return [];
        const replicas = `The replicas are on ${named("node", affected.flatMap((shard) => shard.replicas))}.`;
        const remedy = !reports?.isOld && reports?.problems.find((each) => each.shards.includes(affected[0].shard))?.remedy;
        return problem(
            `${capitalized(named("shard", numbersOf(affected)))} ${verb(affected, "has", "have")} ${lack}.`,
            `${effect} ${missingReplicas(affected, nodes) || replicas} ${remedy ? `${capitalized(remedy)}.` : ""}`.trim());
    });
}

function absentNodes({ nodes, shards }) {
    const states = { unreachable: "unreachable from this node", down: "down", dead: "dead" };
    return Object.entries(states).flatMap(([state, words]) => {
        const absent = ids(nodes.filter((node) => node.state === state));
        if (absent.length === 0) return [];
        const held = numbersOf(shards.filter(({ replicas }) => replicas.some((id) => absent.includes(id))));
        return warning(
            `${capitalized(named("node", absent))} ${verb(absent, "is", "are")} ${words}.`,
            held.length === 0 ? "" : `${verb(absent, "It has", "They have")} replicas of ${named("shard", held)}.`);
    });
}

function ownFlaws({ id, leader, flaws, nodes }) {
    const problem = nodes.some((node) => node.isHere && node.state === "not ready") ? critical : warning;
    return flaws
        .filter(({ name }) => name !== "leader" || leader !== null)
        .map(({ name, reason }) => problem(`Node ${id} (this node) fails the health check "${name}".`, `${capitalized(reason)}.`));
}

function fullDisks({ nodes }) {
    const full = nodes.filter(({ disk }) => disk && !disk.isOld && diskSeverity(disk) === "critical");
    if (full.length === 0) return [];
    const least = Math.min(...full.map(({ disk }) => disk.free));
    return [critical(`Disk space is low on ${named("node", ids(full))}.`, `As little as ${bytes(least)} is free.`)];
}

function gaps({ reports, failures, isOld }) {
    const problems = failures.map(({ action, message }) => warning(`The action "${action}" failed.`, `${capitalized(message)}.`));
    if (!isOld && reports?.distributed && reports.isOld) {
        problems.push(warning("The state of the shards is unknown.", "This node has no recent reports from the leader."));
    }
    if (reports?.paused && reports.moves.length > 0) {
        problems.push(warning("Balancing is paused, and moves are pending.", 'Run "marble balance resume" to continue.'));
    }
    return problems;
}

export function showProblems(cluster) {
    const problems = [leadership, shardProblems, ownFlaws, absentNodes, fullDisks, gaps].flatMap((find) => find(cluster));
    const ordered = ["critical", "warning"].flatMap((severity) => problems.filter((each) => each.severity === severity));
    const when = cluster.isOld ? `At ${new Date(cluster.seenAt).toLocaleTimeString()}: ` : "";
    show($("problems"), ordered.map(({ severity, title, detail }) =>
        make("p", { class: severity }, when, make("strong", {}, title), ` ${detail}`)));
}
