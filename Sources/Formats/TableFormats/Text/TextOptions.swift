internal import Columns
internal import Expressions

extension FormatOption {
    /// The options for reading any text format.
    static let text = [
        FormatOption("all_varchar", kind: .flag),
        FormatOption("compression", kind: .word(["auto", "none", "gzip", "zstd", "bzip2", "xz", "lz4"])),
        FormatOption("dateformat", "date_format", kind: .text),
        FormatOption("encoding", kind: .text),
        FormatOption("ignore_errors", kind: .flag),
        FormatOption("on_error", kind: .word(["fail", "skip"])),
        FormatOption("sample_size", kind: .integer(-1...1_000_000_000_000)),
        FormatOption("timestampformat", "timestamp_format", kind: .text),
    ]
}

extension FormatOptions {
    /// The number of records from which types are inferred, or nil for all.
    var sampleRowCount: Int? {
        let count = self.integer("sample_size") ?? TextSample.defaultRowCount
        return count < 0 ? nil : count
    }

    func cellOptions(isLoose: Bool) throws(QueryError) -> CellOptions {
        var options = CellOptions(isLoose: isLoose, decimalSeparator: self.character("decimal_separator"))
        if let text = self.text("dateformat") { options.dateFormat = try .option("dateformat", text) }
        if let text = self.text("timestampformat") {
            options.timestampFormat = try .option("timestampformat", text)
        }
        options.time = .current
        options.hasWrittenDates = isLoose && self.isPostgresCopy
        options.hasNumericNaN = self.isPostgresCopy
        return options
    }
}
