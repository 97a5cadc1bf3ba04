internal import Columns
internal import SQLBinder

/// The warnings about options that are accepted, but are not applied.
extension FormatCatalog {
    /// The options for reading that describe the text, each with the values that describe what Weir writes.
    private static let writtenValues: KeyValuePairs<String, [String]> = [
        "date_format": ["%y-%m-%d"], "dateformat": ["%y-%m-%d"], "decimal_separator": ["."],
        "encoding": ["utf-8", "utf8"], "escape": ["\"", ""], "quote": ["\""], "skip": ["0"], "timestamp_format": [],
        "timestampformat": [],
    ]

    func warnOfIgnoredOptions(reading reference: TableReference, as format: any TableFormat) {
        // Only a declared table can also be written.
        for name in reference.options(in: format.writeOptions + Self.destinationOptions).keys.sorted()
        where reference.tableName == nil && reference.options(in: format.readOptions)[name] == nil {
            self.warn("the option \(name) has no effect, because it applies only to writing")
        }
        if ["false", "off", "0"].contains(reference.options["auto_detect"]?.text?.lowercased()) {
            self.warn("the option auto_detect has no effect, because all options that are not set are detected")
        }
        if reference.options["new_line"]?.text?.utf8.allSatisfy({ "\\rn\r\n".utf8.contains($0) }) == false {
            self.warn("the option new_line has no effect, because a line ends only with a newline or a carriage return")
        }
    }

    func warnOfIgnoredOptions(writing options: [String: TableOption]) {
        for (name, values) in Self.writtenValues {
            guard let value = options[name]?.text, !values.contains(value.lowercased()) else { continue }
            self.warn("the option \(name) has no effect on the output, because it applies only to reading")
        }
    }
}
