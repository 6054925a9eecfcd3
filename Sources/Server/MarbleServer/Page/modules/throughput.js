// The rates of the pipeline's steps, from the differences between responses. Nothing here accesses the page or the clock.

/** The period that a rate covers, in milliseconds. It spans several reports of a source or sink. */
const period = 20000;

/**
 * Returns the samples by name, after adding `readings` of the form `[name, value, time]`. Names without a reading are dropped.
 * A counter that has decreased was reset, and starts again; a gauge may decrease.
 */
export function withReadings(history, readings, isGauge = false) {
    return new Map(readings.filter(([, value, at]) => value !== null && at !== null).map(([name, value, at]) => {
        const samples = history.get(name) ?? [];
        const last = samples.at(-1);
        if (last?.at === at) return [name, samples];
        const isReset = last && (at < last.at || (!isGauge && value < last.value));
        const recent = isReset ? [] : samples.filter((sample) => at - sample.at <= (sample === last ? 3 * period : period));
        return [name, [...recent, { at, value }]];
    }));
}

/** The change per second, or null without two samples. */
export function rateOf(samples = []) {
    if (samples.length < 2) return null;
    const [first, last] = [samples[0], samples.at(-1)];
    return ((last.value - first.value) * 1000) / (last.at - first.at);
}
