/// The SQL keywords, in lower case.
enum Keywords {
    /// The reserved words, which can be used as names only in quotes, after `AS` in a select list, or after a dot.
    static let reserved = Self.set(
        """
        all and any as asc case cast create desc distinct else end except false fetch for from group having in
        intersect into lateral limit not null on or order qualify select some table then true union using when where
        with
        """
    )

    /// The words that can name a column or a function, but can be used as an alias only after `AS`.
    static let notAliases = Self.set(
        """
        anti asof between collate cross full ilike inner is isnull join left like match_recognize natural notnull
        offset outer over pivot positional returning right semi similar tablesample unpivot window
        """
    )

    /// The keywords that are offered as spelling suggestions in syntax errors.
    static let suggestions = Self.set(
        """
        between case copy create cross describe distinct drop else except exists explain from group having inner insert
        intersect into join left like limit offset order over partition qualify right select show table union
        using values view where window with
        """
    ).map { $0.uppercased() }

    /// The keywords that can start a query.
    static let queryStarts = Self.set("select with values from table")

    /// The words that can follow a query in parentheses as part of a larger query.
    static let queryContinuations = Self.set("union intersect except order limit offset fetch )")

    /// The reserved words that can follow the trailing comma of a list.
    static let clauseStarts = Self.set(
        "select from into where group having qualify order limit fetch union intersect except using for on with"
    )

    /// The symbols that end any list.
    static let closers = Self.set(") ] ;")

    /// The tokens that show that the word before them is meant as a name.
    static let nameSuccessors = Self.set(", . : := => -> = as from")

    /// The functions that are called without parentheses.
    static let clockFunctions = Self.set("current_date current_time current_timestamp localtime localtimestamp")

    static let intervalUnits = Self.set(
        """
        year years quarter quarters month months week weeks day days hour hours minute minutes second seconds
        millisecond milliseconds microsecond microseconds
        """
    )

    static func set(_ words: String) -> Set<String> {
        Set(words.split(whereSeparator: \.isWhitespace).map(String.init))
    }
}
