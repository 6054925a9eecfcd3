// Draws the pipeline of sources, tables, views and sinks, and names the steps at which it stalls.

import { $, draw, make, onClick, say, show } from "./dom.js";
import { age, bytes, capitalized, count, decimal, known, numbers } from "./format.js";
import { arrange } from "./layout.js";
import { chainsOf, describeSteps, findStalls } from "./steps.js";
import { rateOf, withReadings } from "./throughput.js";

/** From `denseFrom` steps on, a step has two lines and the filters appear. At most `drawnMax` steps and `listedMax` stalls are shown. */
const [denseFrom, drawnMax, listedMax] = [25, 400, 5];
const roomy = { widthMin: 176, widthMax: 250, height: 78, columnGap: 36, rowGap: 12, groupGap: 22 };
const dense = { widthMin: 196, widthMax: 260, height: 36, columnGap: 40, rowGap: 6, groupGap: 16 };

const marks = { first: "Stalled here", also: "Also stalled" };
const signs = { first: "■", also: "□" };
const stallOrder = ["first", "also", "waiting", undefined];
const byName = new Intl.Collator("en", { numeric: true });

/** The samples of each kind of reading, by name. */
const histories = { source: new Map(), sink: new Map(), view: new Map(), table: new Map(), listed: new Map() };
/** The steps' buttons by ID, so that one keeps the focus while its figures change. */
let buttons = new Map();
let selected = null;
/** The latest steps and stalls, and what they were computed from. */
let shown = null;

/** Takes the `Source` of `sources`, `sinks`, `metrics` or `tables` after each of its calls. */
export function recordThroughput({ action, value, error, receivedAt }) {
    if (error) return;
    const record = (kind, readings, isGauge) => (histories[kind] = withReadings(histories[kind], readings, isGauge));
    const series = (metric, label) =>
        value.metrics.filter(({ name }) => name === metric).map((each) => [each.labels[label], each.value, receivedAt]);
    if (action === "metrics") {
        record("view", series("view_refreshes_total", "view"));
        record("table", series("table_rows", "table"), true);
    } else if (action === "tables") {
        record("listed", value.tables.map(({ name, rows }) => [name, rows, receivedAt]), true);
    } else {
        const kind = action === "sources" ? "source" : "sink";
        record(kind, value[action].map((report) => [report[kind], report.rows ?? null, report.reported_at_ms ?? null]));
    }
}

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const amount = (rate) => (rate < 1000 ? decimal(rate) : compact.format(rate));

/** The metrics cover only the largest tables, and the list of tables is polled less often. */
const tableSamples = (name) => histories.table.get(name) ?? histories.listed.get(name);

function rateText({ kind, name, state }, isShort = false) {
    if (shown.isOld || (shown.areMetricsOld && (kind === "table" || kind === "view"))) return null;
    // The samples of a step that is down would yield its former rate.
    const isDown = ["failed", "silent", "stopped", "paused"].includes(state);
    const rate = isDown ? 0 : rateOf(kind === "table" ? tableSamples(name) : histories[kind].get(name));
    if (rate === null) return null;
    if (kind === "view") return `${amount(Math.round(rate * 60))}${isShort ? "" : " refreshes"}/min`;
    return `${kind === "table" ? (rate < 0 ? "−" : "+") : ""}${amount(Math.abs(rate))}${isShort ? "" : " rows"}/s`;
}

function lagText(seconds) {
    if (seconds < 0.9995) return `${Math.round(seconds * 1000)} ms`;
    if (seconds < 120) return `${decimal(seconds)} s`;
    return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${numbers.format(Math.floor(seconds / 3600))} h`;
}

function stateText({ kind, name, state }, format = numbers.format) {
    const rows = kind === "table" ? tableSamples(name)?.at(-1).value ?? null : null;
    const text = state ?? (rows === null ? "" : `${format(rows)} ${rows === 1 ? "row" : "rows"}`);
    return text && shown.isOld ? `was ${text}` : text;
}

const titleOf = ({ kind, name }) => `${kind} ${name}`;

function causeText({ causes }) {
    if (causes.length === 0) return "a failed or paused view that you can't see";
    const names = causes.slice(0, 3).map((id) => titleOf(shown.steps.get(id))).join(", ");
    return causes.length > 3 ? `${names} and ${causes.length - 3} more` : names;
}

function stepParts(step, stall, isDense) {
    const span = (name, text) => make("span", { class: name }, text);
    const rate = rateText(step, isDense);
    const lag = step.lag === null ? null : lagText(step.lag);
    const state = stateText(step, compact.format);
    const isStalled = stall && stall.stall !== "waiting";
    const sign = isStalled ? make("span", { role: "img", "aria-label": marks[stall.stall] }, signs[stall.stall]) : "";
    const head = make("span", { class: "head" }, sign, span("name", step.name), span(isDense ? "unseen" : "kind", step.kind));
    if (isDense) {
        const figures = [stall && !isStalled ? "waiting" : state, lag, rate];
        return [head, span("figures", figures.filter(Boolean).join(" · "))];
    }
    const remark = isStalled ? [marks[stall.stall], step.error].filter(Boolean).join(": ") : stall ? `Waits for ${causeText(stall)}` : step.error;
    return [head, span("figures", [state, lag && `lag ${lag}`].filter(Boolean).join(" · ")), span("rate", rate ?? "rate unknown"), span("remark", remark ?? "")];
}

function select(id) {
    selected = id === selected ? null : id;
    drawPipeline();
}

/** Selects a step that the filter may hide, and scrolls to it. */
function reveal(id) {
    $("pipeline-filter").value = "";
    selected = id;
    drawPipeline();
    buttons.get(id)?.scrollIntoView({ block: "nearest", inline: "center" });
}

function showStalls({ steps, stalls, isOld }) {
    const stalled = shown.ordered.filter(({ id }) => ["first", "also"].includes(stalls.get(id)?.stall));
    const listed = stalled.slice(0, listedMax);
    while ($("stalls").children.length > listed.length) $("stalls").lastElementChild.remove();
    listed.forEach((step, position) => {
        const { stall, held } = stalls.get(step.id);
        const facts = [stateText(step), step.lag !== null && `lag ${lagText(step.lag)}`, held > 0 && `holds up ${count(held, "step")}`];
        // An item is updated in place, so that its button keeps the focus while the lag changes.
        const item = $("stalls").children[position] ?? $("stalls").appendChild(make("li"));
        item.className = `${stall} ${step.fault}`;
        show(item, [
            make("strong", {}, `${signs[stall]} ${marks[stall]}: `),
            make("button", { type: "button", "data-step": step.id, click: () => reveal(step.id) }, titleOf(step)),
            make("span", {}, ` (${facts.filter(Boolean).join(", ")})`),
            make("span", { class: "quiet" }, step.error?.split("\n")[0] ?? ""),
        ]);
    });
    say($("stalls-more"), stalled.length > listedMax ? `and ${count(stalled.length - listedMax, "more stalled step")}` : null);
    const sizes = ["source", "table", "view", "sink"].map((kind) => [[...steps.values()].filter((step) => step.kind === kind).length, kind]);
    const waiting = stalls.size - stalled.length;
    const verdict = stalls.size === 0 ? "No step is stalled." : `${numbers.format(stalled.length)} stalled, ${numbers.format(waiting)} waiting.`;
    const all = sizes.filter(([size]) => size > 0).map(([size, kind]) => count(size, kind)).join(", ");
    say($("pipeline-summary"), `${isOld ? "Last known: " : ""}${all}. ${verdict}`);
}

function placeText({ node, declared }) {
    if (node !== null) return `on node ${node}`;
    return declared ? "on no node at present" : "as a command";
}

function showDetails(step, stall) {
    $("step").hidden = !step;
    if (!step) return;
    const { kind, report } = step;
    const isConnector = kind === "source" || kind === "sink";
    const facts = [
        [capitalized(kind), step.name],
        [kind === "table" ? "Size" : "State", stateText(step) || "unknown"],
        ["Rate", rateText(step) ?? "unknown"],
        (kind !== "table" || step.inputs.length > 0) && ["Lag", known(step.lag, lagText)],
        kind === "sink" && ["Retained", known(report.retained_bytes, bytes)],
        isConnector && report.node !== undefined && ["Runs", placeText(report)],
        step.inputs.length > 0 && [kind === "table" ? "Written by" : "Reads", step.inputs.map((id) => shown.steps.get(id).name).join(", ")],
        stall && stall.stall !== "first" && ["Waits for", causeText(stall)],
        stall?.held > 0 && ["Holds up", count(stall.held, "step")],
        step.error ? ["Error", step.error] : report?.error && ["Last error", report.error],
    ];
    show($("step"), facts.filter(Boolean).map(([term, text]) =>
        make("div", { class: /error/i.test(term) && "long" }, make("dt", {}, term), make("dd", {}, text))));
}

/** The steps that pass the filters, with the steps before and after them. */
function filtered({ steps, stalls, ordered }) {
    if ($("pipeline-filters").hidden) return ordered;
    const wanted = $("pipeline-filter").value.trim().toLowerCase();
    const isStalled = (id) => stalls.has(id) && (stalls.get(id).stall !== "waiting" || stalls.get(id).causes.length === 0);
    const matches = ordered.filter(({ id, name }) =>
        name.toLowerCase().includes(wanted) && (!$("pipeline-stalled").checked || (wanted ? stalls.has(id) : isStalled(id))));
    const ids = chainsOf(steps, matches.map(({ id }) => id));
    return ordered.filter(({ id }) => ids.has(id));
}

function drawEdges({ edges, extent }, isFaded) {
    const { stalls } = shown;
    const isHeld = ({ from, to }) =>
        stalls.has(from) && stalls.has(to) && (stalls.get(from).stall === "waiting" || stalls.get(to).causes.includes(from));
    // Edges share trunks, so those that stand out are drawn last.
    const weight = (edge) => (isFaded(edge.from) || isFaded(edge.to) ? 0 : isHeld(edge) ? 2 : 1);
    $("edges").setAttribute("width", extent.width);
    $("edges").setAttribute("height", extent.height);
    show($("edges"), edges.toSorted((one, other) => weight(one) - weight(other)).map((edge) =>
        draw("path", { class: ["faded", "", "held"][weight(edge)], d: `${edge.path}m-5 -3.5l5 3.5l-5 3.5` })));
}

function drawPipeline() {
    const { steps, stalls } = shown;
    $("pipeline").hidden = steps.size === 0;
    $("pipeline-filters").hidden = steps.size < denseFrom;
    if (!steps.has(selected)) selected = null;
    const matching = filtered(shown);
    const drawn = matching.slice(0, drawnMax);
    const isDense = drawn.length >= denseFrom;
    const sizes = isDense ? dense : roomy;
    const layout = arrange(drawn, { ...sizes, available: $("graph").clientWidth });
    const chain = selected === null ? null : chainsOf(steps, [selected]);
    const isFaded = (id) => chain !== null && layout.places.has(selected) && !chain.has(id);

    const previous = buttons;
    buttons = new Map();
    for (const [id, { x, y }] of layout.places) {
        const [step, stall] = [steps.get(id), stalls.get(id)];
        const button = previous.get(id) ?? make("button", { type: "button", "data-step": id, click: () => select(id) });
        const tone = stall && stall.stall !== "waiting" && step.fault;
        button.className = ["step", step.kind, stall?.stall, tone, isFaded(id) && "faded"].filter(Boolean).join(" ");
        button.title = [step.name, step.error].filter(Boolean).join("\n");
        button.setAttribute("aria-pressed", id === selected);
        Object.assign(button.style, { left: `${x}px`, top: `${y}px`, width: `${layout.width}px`, height: `${sizes.height}px` });
        show(button, stepParts(step, stall, isDense));
        buttons.set(id, button);
    }
    const list = $("steps");
    if (list.children.length !== buttons.size || [...buttons.values()].some((button, at) => button !== list.children[at])) {
        const focused = document.activeElement;
        list.replaceChildren(...buttons.values());
        if (list.contains(focused)) focused.focus({ preventScroll: true });
    }
    list.classList.toggle("dense", isDense);
    $("pipeline-legend").hidden = !isDense;
    drawEdges(layout, isFaded);
    showStalls(shown);
    showDetails(steps.get(selected), stalls.get(selected));
    const cut = `Showing ${drawnMax} of ${count(matching.length, "step")}. Enter a name to find the others.`;
    say($("pipeline-cut"), matching.length > drawnMax ? cut : matching.length === 0 ? "No step matches." : null);
}

/** Takes the `Source` of each action. */
export function showPipeline({ ingest, tables, views, sinks, metrics }, now) {
    const lists = [ingest, views, sinks];
    // Without the views, those that sinks read would appear as tables.
    if (lists.some(({ value, error }) => !value && !error)) return;
    const old = lists.find((list) => list.isOld(now));
    const failed = lists.find(({ error }) => error);
    const reason = capitalized(failed?.error.message ?? "");
    say($("pipeline-note"), old ? `This graph is ${age(now - old.receivedAt)} old. ${reason}` : failed && `This graph is incomplete. ${reason}`);
    $("pipeline").classList.toggle("old", Boolean(old));
    const basis = [ingest.value, tables.value, views.value, sinks.value, metrics.value, Boolean(old), metrics.isOld(now)];
    if (shown?.basis.every((each, position) => each === basis[position])) return;
    const steps = describeSteps({
        sources: ingest.value?.sources ?? [], tables: tables.value?.tables ?? [],
        views: views.value?.views ?? [], sinks: sinks.value?.sinks ?? [],
    });
    const stalls = findStalls(steps);
    const rank = ({ id, fault }) => 2 * stallOrder.indexOf(stalls.get(id)?.stall) + (fault === "critical" ? 0 : 1);
    const ordered = [...steps.values()].sort((one, other) => rank(one) - rank(other) || byName.compare(one.name, other.name));
    shown = { basis, steps, stalls, ordered, isOld: Boolean(old), areMetricsOld: metrics.isOld(now) };
    drawPipeline();
}

export function setUpPipeline() {
    const redraw = () => shown && drawPipeline();
    $("pipeline-filters").addEventListener("input", redraw);
    window.addEventListener("resize", redraw);
    const enlarge = (isLarge) => {
        $("pipeline").classList.toggle("large", isLarge);
        say($("pipeline-enlarge"), isLarge ? "Close" : "Enlarge");
        redraw();
    };
    onClick({ "pipeline-enlarge": () => enlarge(!$("pipeline").classList.contains("large")) });
    $("pipeline").addEventListener("keydown", ({ key }) => {
        if (key !== "Escape") return;
        if (selected === null) enlarge(false);
        else select(null);
    });
}
