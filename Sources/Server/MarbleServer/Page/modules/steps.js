// Combines the responses of `sources`, `tables`, `materialized_views` and `sinks` into the steps of a pipeline.
// Null means unknown throughout. Nothing here accesses the page or the clock.
//
// A step has these members:
//   id, kind, name, state, lag (in seconds), error
//   inputs     the IDs of the steps that it reads, as far as the user may see them
//   fault      null, or why it delivers nothing or too little: "critical" for a failure, otherwise "warning"
//   isBlocked  whether the node reports a failed or paused view before it, which the user may be unable to see
//   isOverdue  whether a view is far behind, which a view before it may cause
//   affected   the IDs of the only tables that a source's fault concerns, if it does not concern all
//   report     its entry in the response

/** Tables and views share one namespace. */
const relationID = (name) => `relation:${name}`;

/** The lag in seconds from which a source counts as stalled. The node judges the lag of views and sinks. */
const sourceLagMax = 60;

const connectorFaults = new Map([
    ["failed", "critical"], ["silent", "critical"], ["rejecting", "critical"],
    ["retrying", "warning"], ["stopped", "warning"], ["paused", "warning"],
]);

const hasProblem = ({ problems = [] }, ...kinds) => problems.some(({ kind }) => kinds.includes(kind));
const lines = (texts) => texts.filter(Boolean).join("\n") || null;
/** The error of a running connector may have passed long ago. */
const currentError = ({ state, error }) => (["failed", "retrying", "paused"].includes(state) ? error : null);

function sourceStep(report) {
    const { source, problems = [], lag_seconds: lag = null } = report;
    let { state } = report;
    let fault = connectorFaults.get(state) ?? null;
    if (state === "degraded") {
        fault = "critical";
    } else if (!fault && hasProblem(report, "waiting")) {
        [state, fault] = ["blocked", "warning"];
    } else if (state === "following" && lag > sourceLagMax) {
        [state, fault] = ["behind", "warning"];
    }
    const messages = problems.map(({ table, message }) => (table ? `${table}: ${message}` : message));
    // A source whose problems concern single tables still follows its other tables.
    const stops = problems.filter(({ kind }) => kind === "stopped_table" || kind === "waiting");
    const isPartial = ["degraded", "blocked"].includes(state) && stops.every(({ table }) => table);
    return {
        id: `source:${source}`, kind: "source", name: source, state, fault, report, inputs: [],
        // Only a source that is connected to the upstream measures its lag.
        lag: connectorFaults.has(state) && state !== "rejecting" ? null : lag,
        error: lines([currentError(report), ...messages]),
        affected: isPartial ? stops.map(({ table }) => relationID(table)) : null,
    };
}

function viewStep(report, replacement) {
    const { view, late, overdue, error, source_columns: readable, sources } = report;
    const isBlocked = Boolean(report.upstream_failed || report.upstream_paused);
    let { state } = report;
    // Under steady writes, a view is nearly always `behind` by a part of its interval.
    if (["current", "behind"].includes(state) && !late && !isBlocked) state = "healthy";
    const isOverdue = Boolean(overdue) && !["failed", "paused"].includes(state);
    const inputs = readable?.map(({ table }) => table) ?? sources;
    return {
        id: relationID(view), kind: "view", name: view, state, report, isBlocked, isOverdue,
        fault: state === "failed" ? "critical" : state === "paused" || isOverdue ? "warning" : null,
        inputs: [...new Set(inputs)].map(relationID),
        lag: state === "building" ? null : report.lag_seconds,
        error: lines([error, replacement?.error && `Its replacement has failed: ${replacement.error}`]),
    };
}

function sinkStep(report) {
    const { sink, table, state, problems = [], lag_seconds: lag = null } = report;
    const isSlow = !["copying", "starting", "dropping"].includes(state) && hasProblem(report, "behind", "near_limit");
    const own = problems.filter(({ kind }) => !["failed_view", "paused_view"].includes(kind));
    return {
        id: `sink:${sink}`, kind: "sink", name: sink, state, lag, report,
        fault: connectorFaults.get(state) ?? (isSlow ? "warning" : null),
        isBlocked: own.length < problems.length,
        inputs: table ? [relationID(table)] : [],
        error: lines([currentError(report), ...own.map(({ message, remedy }) => `The sink ${message}; ${remedy}.`)]),
    };
}

const tableStep = (name, report = null) =>
    ({ id: relationID(name), kind: "table", name, state: null, lag: null, error: null, fault: null, inputs: [], report });

/** The steps by ID. A table is a step only if a source writes it, or a view or sink reads it. */
export function describeSteps({ sources, tables, views, sinks }) {
    const steps = new Map();
    const add = (step) => steps.set(step.id, step).get(step.id);
    for (const report of views) {
        // An unfinished replacement follows its view under the same name.
        const current = steps.get(relationID(report.view));
        add(current ? viewStep(current.report, report) : viewStep(report));
    }
    for (const report of sinks) add(sinkStep(report));
    const listed = new Map(tables.map((table) => [table.name, table]));
    const relation = (name) => steps.get(relationID(name)) ?? add(tableStep(name, listed.get(name)));
    // The list of tables is polled less often, and may lack a new table.
    for (const id of [...steps.values()].flatMap(({ inputs }) => inputs)) relation(id.slice(relationID("").length));
    for (const source of sources.map(sourceStep).map(add)) {
        for (const name of new Set(source.report.tables ?? [])) {
            if (!listed.has(name) && !steps.has(relationID(name))) continue;
            const table = relation(name);
            table.inputs.push(source.id);
            if (table.kind === "table" && source.lag !== null) table.lag = Math.max(table.lag ?? 0, source.lag);
        }
    }
    return steps;
}

/** The given steps and all that can be reached from them through `next(id)`. */
function closure(ids, next) {
    const found = new Set(ids);
    for (const id of found) for (const other of next(id)) found.add(other);
    return found;
}

/** The IDs of the steps that read each step, by its ID. */
function readersOf(steps) {
    const readers = new Map([...steps.keys()].map((id) => [id, []]));
    for (const { id, inputs } of steps.values()) for (const input of inputs) readers.get(input).push(id);
    return readers;
}

/** The IDs of the given steps, and of all steps before and after them. */
export function chainsOf(steps, ids) {
    const readers = readersOf(steps);
    return new Set([...closure(ids, (id) => steps.get(id).inputs), ...closure(ids, (id) => readers.get(id))]);
}

/**
 * Returns `{stall, causes, held}` by ID, for each step that is stalled or waits. `stall` is one of:
 *   "first"    it has a fault, and no step before it has one
 *   "also"     it has a fault that would remain if the steps before it were repaired
 *   "waiting"  it has no fault of its own, but a step before it has one
 * `causes` has the IDs of the stalled steps before it, and `held` is the number of steps after a stalled one.
 */
export function findStalls(steps) {
    const readers = readersOf(steps);
    const after = ({ id, affected }) =>
        closure(readers.get(id).filter((reader) => affected?.includes(reader) ?? true), (each) => readers.get(each));
    const faulty = [...steps.values()].filter(({ fault }) => fault);
    // A view's lag includes that of the views before it, but not that of a source.
    const delayed = closure(faulty.filter(({ kind }) => kind === "view").flatMap(({ id }) => readers.get(id)), (id) => readers.get(id));
    const stalled = faulty.filter(({ id, isOverdue, isBlocked }) => !(isOverdue && (isBlocked || delayed.has(id))));

    const stalls = new Map();
    const entry = (id) => stalls.get(id) ?? stalls.set(id, { stall: "waiting", causes: [], held: 0 }).get(id);
    for (const { id, isBlocked } of steps.values()) if (isBlocked) entry(id);
    for (const step of stalled) {
        const held = after(step);
        entry(step.id).held = held.size;
        for (const id of held) entry(id).causes.push(step.id);
    }
    for (const { id, isBlocked } of stalled) entry(id).stall = isBlocked || entry(id).causes.length > 0 ? "also" : "first";
    return stalls;
}
