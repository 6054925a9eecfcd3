/// Lists the words that the two dialects reserve.
enum Keywords {
    /// These can't be an alias without `AS`, and end an expression.
    static let reserved: Set<String> = words(
        """
        all and any array as asc between both case cast check collate column constraint create cross default desc distinct do \
        else end except false fetch for foreign from full group having ilike in inner intersect into is isnull join lateral \
        leading left like limit natural not notnull null offset on only or order outer over overlaps placing primary \
        references returning right select similar some table tablesample then to trailing true union unique using variadic when where \
        window with
        """)

    /// PostgreSQL accepts these as names, and DuckDB only in quotes.
    static let duckDBOnly: Set<String> = words(
        """
        anti asof at by describe glob lambda pivot pivot_longer pivot_wider positional qualify semi show summarize unpack unpivot
        """)

    /// These begin the clauses that follow a select list.
    static let clauses: Set<String> = words(
        "from into where group having window qualify union intersect except order limit offset fetch for returning"
    )

    static func words(_ list: String) -> Set<String> {
        Set(list.split(separator: " ").map(String.init))
    }
}
