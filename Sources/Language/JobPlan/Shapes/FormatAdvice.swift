import FluentSyntax

/// The options that read a file as records with fields, judged by the extension of its name.
package struct FormatAdvice {
    private static let compressions: [Substring] = ["gz", "zst", "bz2", "xz", "lz4"]

    private let format: String

    package init?(path: String) {
        let extensions = path.split(separator: "/").last?.lowercased().split(separator: ".").dropFirst() ?? []
        switch extensions.last(where: { !Self.compressions.contains($0) }) {
        case "csv", "tsv": self.format = "csv"
        case "json", "jsonl", "ndjson": self.format = "json"
        default: return nil
        }
    }

    package var isCSV: Bool { self.format == "csv" }
    package var options: String { self.options(infersTypes: true) }

    fileprivate func options(infersTypes: Bool) -> String {
        ":format '\(self.format)" + (!self.isCSV ? "" : infersTypes ? " :header true :types 'infer" : " :header true")
    }
}

extension FieldCheck {
    /// Warns if the source has no format, and its default is not that of its files.
    ///
    /// Any file can be read as lines of text, so that is a mistake only if `map` reads a field of a line.
    mutating func checkFormat(map: Lambda? = nil) {
        guard self.option("format") == nil, let source = self.option("input") ?? self.option("source"),
            case .connector(let call)? = self.known.value(of: source), call.traits.contains(.files),
            call.option("format") == nil, let path = call.arguments.first?.optionText,
            let advice = FormatAdvice(path: path), self.job.kind.isStream ? advice.isCSV : map?.readsField == true
        else { return }
        let reading = self.job.kind.isStream ? "JSON" : "lines of text, which have no fields"
        self.report(
            "missing-format",
            "without :format, '\(path)' is read as \(reading)",
            help: "give the source \(advice.options(infersTypes: !call.traits.contains(.unbounded)))",
            at: source.range
        )
    }
}

extension Lambda {
    /// Whether the function accesses its last parameter by the name of a field.
    fileprivate var readsField: Bool {
        self.body.containsAny { expression in
            guard case .builtin(let builtin, let arguments) = expression.kind, builtin == .get || builtin == .getIn,
                case .variable(let record) = arguments[0].kind, record == self.parameters.last
            else { return false }
            return builtin == .getIn || arguments[1].constant?.optionText != nil
        }
    }
}
