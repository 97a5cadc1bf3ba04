internal import Columns

/// The calendar of older Spark versions and of Spark's `LEGACY` mode, which is Julian before 1582-10-15.
///
/// Source: `DataSourceUtils` and `RebaseDateTime` in Apache Spark.
struct LegacyCalendar {
    /// The day numbers of 1582-10-15, of 1900-01-01, and of the Julian date 0000-03-01.
    private static var firstGregorianDay: Int64 { -141_427 }
    private static var firstStandardTimeDay: Int64 { -25_567 }
    private static var julianOriginDay: Int64 { -719_470 }

    private static let utcNames: Set = ["UTC", "Etc/UTC", "GMT", "Etc/GMT", "Z", "+00:00"]

    private let isDate: Bool
    private let isUTC: Bool

    /// Creates the calendar of a column from the footer's key-value metadata, or returns nil if it is Gregorian.
    init?(of leaf: Leaf, metadata: [String: String]) {
        let isInt96 = leaf.physicalType == .int96
        guard isInt96 || leaf.type == .date || leaf.type == .timestamptz else { return nil }
        let version = metadata["org.apache.spark.version"]?.split(separator: ".").prefix(2).compactMap { Int($0) } ?? []
        let isOld = version.count == 2 && version.lexicographicallyPrecedes([3, isInt96 ? 1 : 0])
        guard isOld || metadata["org.apache.spark.legacy\(isInt96 ? "INT96" : "DateTime")"] != nil else { return nil }
        self.isDate = leaf.type == .date
        // If the file names no zone, Spark uses that of the reading session, which is always UTC in Weir.
        self.isUTC = Self.utcNames.contains(metadata["org.apache.spark.timeZone"] ?? "UTC")
    }

    /// The smallest value from which both calendars agree.
    var firstUnchanged: Int64 {
        if self.isDate { return Self.firstGregorianDay }
        return (self.isUTC ? Self.firstGregorianDay : Self.firstStandardTimeDay) * Interval.dayMicroseconds
    }

    /// Replaces each value with the one that has the same year, month, day and time in the Gregorian calendar.
    func rebase(_ values: Cells<Int64>, count: Int) throws(QueryError) {
        let (limit, dayLength) = (self.firstUnchanged, self.isDate ? 1 : Interval.dayMicroseconds)
        for index in 0..<count where values[index] < limit {
            guard self.isDate || self.isUTC else {
                throw .unsupported(
                    "a timestamp before 1900 uses Spark's legacy calendar in a time zone other than UTC",
                    help: "rewrite the file with Spark, and set spark.sql.parquet.datetimeRebaseModeInWrite and "
                        + "spark.sql.parquet.int96RebaseModeInWrite to CORRECTED"
                )
            }
            // Years start in March here, so the calendars drift apart at the start of three centuries out of four.
            let century = Self.floor(Self.floor(values[index], dayLength) - Self.julianOriginDay, 36_525)
            values[index] += (2 - century + Self.floor(century, 4)) * dayLength
        }
    }

    private static func floor(_ value: Int64, _ divisor: Int64) -> Int64 {
        value / divisor - (value % divisor < 0 ? 1 : 0)
    }
}
