// Keeps the tables and the state of the cluster up to date while the page is visible, and marks data that is old.

import { activityQuery, showActivity } from "./activity.js";
import { describeCluster } from "./cluster.js";
import { $, say } from "./dom.js";
import { age, capitalized } from "./format.js";
import { showIngestSources, showSinks } from "./ingest.js";
import { isLoginNeeded } from "./login.js";
import { showMoves } from "./moves.js";
import { showNodes } from "./nodes.js";
import { recordThroughput, showPipeline } from "./pipeline.js";
import { showShards } from "./placement.js";
import { showProblems } from "./problems.js";
import { recordRates, showRates } from "./rates.js";
import { Source } from "./source.js";
import { showTables } from "./tables.js";
import { showViews } from "./views.js";

const interval = 2500;

function recordAndRender(source) {
    recordThroughput(source);
    render();
}

// Each action is polled separately: in an incident, some of them block while others still respond.
const sources = {
    status: new Source("status", interval, render),
    balance: new Source("balance", interval, render),
    metrics: new Source("metrics", interval, (source) => {
        recordRates(source);
        recordAndRender(source);
    }),
    views: new Source("materialized_views", interval, render),
    ingest: new Source("sources", interval, recordAndRender),
    sinks: new Source("sinks", interval, recordAndRender),
    // The list of tables can be long.
    tables: new Source("tables", 12000, (source) => {
        if (!source.error) showTables(source.value.tables);
        recordAndRender(source);
    }),
};
// This statement calls every node, so it runs only while its list is open.
const activity = new Source("sql", interval, render, activityQuery);

/** Why nothing on the page is current; null if the node responds. */
function outage(now) {
    const { error, receivedAt, isPending, calledAt } = sources.status;
    if (isLoginNeeded) return null;
    if (error && !error.isSilence) return `This node can't report its status: ${error.message}.`;
    const isOverdue = isPending && calledAt !== null && now - calledAt > 4000;
    if (!error && !isOverdue) return null;
    if (receivedAt === null) return "This node hasn't answered.";
    return `This node hasn't answered since ${new Date(receivedAt).toLocaleTimeString()}. `
        + "The current state of the cluster is unknown; open the page of another node.";
}

function ageNote({ isOld, seenAt, reports }, now) {
    if (isOld) return `This data is ${age(now - seenAt)} old.`;
    if (!reports?.isOld || reports.age === null) return null;
    return `The reports of the other nodes are ${age(reports.age)} old.`;
}

function tablesNote(now) {
    const { value, error, receivedAt } = sources.tables;
    if (isLoginNeeded) return "Log in to see this.";
    const notes = [
        sources.tables.isOld(now) && `This list is ${age(now - receivedAt)} old.`,
        error ? capitalized(error.message) : value?.tables.length === 0 && "There are no tables yet.",
    ];
    return notes.filter(Boolean).join(" ");
}

function render() {
    const now = Date.now();
    say($("offline"), outage(now));
    say($("tables-note"), tablesNote(now));
    $("tables").classList.toggle("old", sources.tables.isOld(now));
    showPipeline(sources, now);
    showActivity(activity, now);
    showViews(sources.views, now);
    showIngestSources(sources.ingest, now);
    showSinks(sources.sinks, now);
    showRates(sources.metrics, now);
    const cluster = describeCluster(sources, now);
    if (!cluster) {
        say($("cluster-note"), isLoginNeeded ? "Log in to see this." : null);
        return;
    }
    const { node_id, cluster_id, endpoint, version } = sources.status.value;
    say($("node"), `Node ${node_id} of ${cluster_id} · ${endpoint} · version ${version}`);
    document.title = `${cluster_id} ${endpoint} · MarbleDB`;
    say($("age"), ageNote(cluster, now));
    for (const showPart of [showProblems, showNodes, showShards, showMoves]) showPart(cluster);
}

function tick() {
    if (document.hidden) return;
    if (!isLoginNeeded) for (const source of Object.values(sources)) source.poll(Date.now());
    if (!isLoginNeeded && $("activity").open) activity.poll(Date.now());
    // Data becomes old without any event.
    render();
}

/** Requests everything again now. */
export function refresh() {
    for (const source of [...Object.values(sources), activity]) source.expire();
    tick();
}

export function startMonitor() {
    document.addEventListener("visibilitychange", tick);
    $("activity").addEventListener("toggle", tick);
    setInterval(tick, 1000);
    tick();
}
