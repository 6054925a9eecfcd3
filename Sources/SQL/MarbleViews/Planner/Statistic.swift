/// An aggregate that follows from a count, and from sums of its arguments and of their products.
enum Statistic: String {
    case sum = "fsum", mean = "favg"
    case sampleVariance = "var_samp", variance = "var_pop"
    case sampleDeviation = "stddev_samp", deviation = "stddev_pop", standardError = "sem"
    case sampleCovariance = "covar_samp", covariance = "covar_pop", correlation = "corr"
    case slope = "regr_slope", intercept = "regr_intercept", determination = "regr_r2"
    case pairCount = "regr_count", meanOfX = "regr_avgx", meanOfY = "regr_avgy"
    case squaresOfX = "regr_sxx", squaresOfY = "regr_syy", products = "regr_sxy"

    private static let synonyms: [String: Statistic] = [
        "kahan_sum": .sum, "sumkahan": .sum, "variance": .sampleVariance,
        "stddev": .sampleDeviation,
    ]

    init?(function: String) {
        guard let known = Statistic(rawValue: function) ?? Self.synonyms[function] else {
            return nil
        }
        self = known
    }

    var argumentCount: Int {
        switch self {
        case .sum, .mean, .sampleVariance, .variance, .sampleDeviation, .deviation, .standardError:
            1
        default: 2
        }
    }

    /// Its expression, which is null or NaN where DuckDB's result is.
    ///
    /// - Parameters:
    ///   - inputs: all are null in a row that doesn't count.
    ///   - state: returns the column for a call that computes a `FloatSum`.
    func value(of inputs: [Column], count n: Column, state: (String) -> Column) -> String {
        let (y, x) = ("CAST(\(inputs[0]) AS DOUBLE)", "CAST(\(inputs[inputs.count - 1]) AS DOUBLE)")
        func sum(_ term: String) -> Column { state("\(StateFunction.sum)(\(term))") }
        func total(_ term: String) -> String { "\(StateFunction.rounded)(\(sum(term)))" }
        func centered(_ one: String, _ other: String) -> String {
            let products = state("\(StateFunction.products)(\(one), \(other))")
            return "\(StateFunction.centered)(\(products), \(sum(one)), \(sum(other)), \(n))"
        }
        func squares(_ term: String) -> String {
            "CASE WHEN \(n) > 1 THEN \(centered(term, term)) ELSE 0 END"
        }
        func ratio(to divisor: String) -> String {
            "coalesce(\(centered(y, x)) / nullif(\(divisor), 0), CAST('NaN' AS DOUBLE))"
        }
        func correlation() -> String { ratio(to: "sqrt(\(squares(x))) * sqrt(\(squares(y)))") }
        let value: String
        switch self {
        case .pairCount: return "CAST(\(n) AS UINTEGER)"
        case .sum: value = total(x)
        case .mean, .meanOfX: value = "\(total(x)) / \(n)"
        case .meanOfY: value = "\(total(y)) / \(n)"
        case .sampleVariance, .sampleCovariance: value = "\(centered(y, x)) / nullif(\(n) - 1, 0)"
        case .sampleDeviation: value = "sqrt(\(centered(x, x)) / nullif(\(n) - 1, 0))"
        case .variance: value = "\(squares(x)) / \(n)"
        case .deviation: value = "sqrt(\(squares(x)) / \(n))"
        case .standardError: value = "sqrt(\(centered(x, x))) / \(n)"
        case .covariance: value = "\(centered(y, x)) / \(n)"
        case .correlation: value = correlation()
        case .slope: value = ratio(to: squares(x))
        case .intercept:
            value =
                "\(total(y)) / \(n) - nullif(\(ratio(to: squares(x))), CAST('NaN' AS DOUBLE)) * (\(total(x)) / \(n))"
        case .determination:
            value =
                "CASE WHEN \(squares(x)) = 0 THEN NULL WHEN \(squares(y)) = 0 THEN 1 ELSE pow(\(correlation()), 2) END"
        case .squaresOfX: value = squares(x)
        case .squaresOfY: value = squares(y)
        case .products: value = centered(y, x)
        }
        return "CASE WHEN \(n) > 0 THEN \(value) END"
    }
}
