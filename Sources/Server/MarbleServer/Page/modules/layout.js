// Arranges a directed graph from left to right. Nothing here accesses the page.

/** Splits the steps into connected groups. Each group lists neighbors close to each other. */
function groupsOf(steps) {
    const neighbors = new Map(steps.map(({ id, inputs }) => [id, [...inputs]]));
    for (const { id, inputs } of steps) for (const input of inputs) neighbors.get(input).push(id);
    const byID = new Map(steps.map((step) => [step.id, step]));
    const groups = [];
    for (const step of steps) {
        const group = [];
        const pending = [step.id];
        while (pending.length > 0) {
            const id = pending.pop();
            if (!byID.has(id)) continue;
            group.push(byID.get(id));
            byID.delete(id);
            pending.push(...neighbors.get(id).toReversed());
        }
        if (group.length > 0) groups.push(group);
    }
    return groups;
}

/** A cell for each step, in the column after its last input. A step without inputs is next to its first reader. */
function cellsOf(group) {
    const cells = new Map(group.map((step) => [step.id, { step, column: null, y: null, next: [] }]));
    const columnOf = (cell) => {
        if (cell.column === null) {
            // Ends the recursion in a cycle, which responses from different times could form.
            cell.column = 0;
            cell.column = Math.max(0, ...cell.step.inputs.map((id) => columnOf(cells.get(id)) + 1));
        }
        return cell.column;
    };
    cells.forEach(columnOf);
    const firstReaders = new Map();
    for (const { step, column } of cells.values()) {
        for (const id of step.inputs) firstReaders.set(id, Math.min(firstReaders.get(id) ?? column, column));
    }
    for (const [id, column] of firstReaders) if (cells.get(id).step.inputs.length === 0) cells.get(id).column = column - 1;
    return cells;
}

/** Links the cells, and returns each edge's route. An edge that skips columns gets a lane in each, so that it crosses no step. */
function routesOf(cells) {
    const routes = [];
    for (const target of cells.values()) {
        for (const origin of target.step.inputs.map((id) => cells.get(id))) {
            if (origin.column >= target.column) continue;
            const route = [origin];
            for (let last = origin; last.column + 1 < target.column; last = last.lane) {
                // The edges from one step share their lanes.
                if (!last.lane) last.next.push(last.lane = { step: null, column: last.column + 1, y: null, next: [] });
                route.push(last.lane);
            }
            route.at(-1).next.push(target);
            routes.push([...route, target]);
        }
    }
    return routes;
}

/** Sets the `y` of each cell's center as in an outline, where a cell is level with its first reader. Returns the lowest edge. */
function stack(cells, top, rank, { height, rowGap }) {
    const free = [];
    const place = (cell, least) => {
        const half = cell.step ? height / 2 : 0;
        cell.y = Math.max(least, (free[cell.column] ?? top) + half);
        const branches = [];
        for (const next of cell.next.toSorted((one, other) => rank(one) - rank(other))) {
            if (next.y !== null) continue;
            next.parent = cell;
            place(next, cell.y);
            branches.push(next.y);
        }
        // A second input of a join finds its readers placed.
        if (cell.next.length > 0) cell.y = branches[0] ?? Math.max(cell.y, Math.min(...cell.next.map(({ y }) => y)));
        // The next cell of the column starts below this one's trunk, so that two trunks never overlap.
        free[cell.column] = Math.max(cell.y + half, branches.at(-1) ?? 0) + rowGap;
    };
    for (const cell of cells.values()) if (cell.step.inputs.length === 0) place(cell, top);
    for (const cell of cells.values()) if (cell.y === null) place(cell, top);
    return Math.max(...free.filter(Number.isFinite)) - rowGap;
}

function pathOf(route, left, width) {
    return route.slice(1).map((cell, position) => {
        const previous = route[position];
        const [start, end] = [left(previous) + width, left(cell)];
        const [middle, axis] = [(start + end) / 2, start + (end - start) / 4];
        // The edges of the outline share a trunk. The others are curves, so that they can't be mistaken for its branches.
        const radius = Math.min(6, Math.abs(cell.y - previous.y) / 2);
        const turn = Math.sign(cell.y - previous.y) * radius;
        const bend = `H${axis}C${middle} ${previous.y} ${middle} ${cell.y} ${end - 6} ${cell.y}H${end}`;
        const trunk = `H${axis - radius}q${radius} 0 ${radius} ${turn}V${cell.y - turn}q0 ${turn} ${radius} ${turn}H${end}`;
        return `${position === 0 ? "M" : "L"}${start} ${previous.y}${cell.parent === previous ? trunk : bend}`;
    }).join("");
}

/**
 * Takes steps as `{id, inputs}`, and sizes in pixels. Steps that come earlier, and their chains, are placed higher.
 * Returns the size of the drawing, the `width` of a step, its corner in `places` by ID, and `edges` as `{from, to, path}`.
 */
export function arrange(allSteps, sizes) {
    const { available, widthMin, widthMax, height, columnGap, groupGap } = sizes;
    const positions = new Map(allSteps.map(({ id }, position) => [id, position]));
    const steps = allSteps.map(({ id, inputs }) => ({ id, inputs: inputs.filter((input) => positions.has(input)) }));
    // A cell ranks like the earliest step that it leads to.
    const rank = (cell) => (cell.rank ??= Math.min(positions.get(cell.step?.id) ?? Infinity, ...cell.next.map(rank)));
    const placed = [];
    const routes = [];
    let bottom = -groupGap;
    for (const group of groupsOf(steps)) {
        const cells = cellsOf(group);
        routes.push(...routesOf(cells));
        bottom = stack(cells, bottom + groupGap, rank, sizes);
        placed.push(...cells.values());
    }
    const columns = Math.max(0, ...placed.map(({ column }) => column)) + 1;
    const width = Math.max(widthMin, Math.min(widthMax, Math.floor((available + columnGap) / columns) - columnGap));
    const left = ({ column }) => column * (width + columnGap);
    placed.sort((one, other) => one.y - other.y || one.column - other.column);
    return {
        width,
        extent: { width: columns * (width + columnGap) - columnGap, height: Math.max(0, bottom) },
        places: new Map(placed.map((cell) => [cell.step.id, { x: left(cell), y: cell.y - height / 2 }])),
        edges: routes.map((route) => ({ from: route[0].step.id, to: route.at(-1).step.id, path: pathOf(route, left, width) })),
    };
}
