internal import Columns
internal import ConnectorKit
internal import SQLBinder
internal import TableKit

/// An option for a file format or for the files themselves.
struct FormatOption: Sendable {
    enum Kind: Sendable {
        case flag
        case integer(ClosedRange<Int>)
        case text
        /// A string or a list of strings.
        case texts
        /// One ASCII character other than a line ending, or the empty string if `mayBeEmpty` is set.
        case character(mayBeEmpty: Bool)
        case word([String])
    }

    /// The canonical name, followed by aliases from other systems.
    let names: [String]
    let kind: Kind

    init(_ names: String..., kind: Kind) {
        self.names = names
        self.kind = kind
    }

    /// Returns the value in canonical form, or nil if it is invalid.
    fileprivate func normalised(_ value: TableOption.Value) -> [String]? {
        if case .texts = self.kind, case .list(let items) = value {
            let texts = items.compactMap { TableOption($0).text }
            return texts.count == items.count ? texts : nil
        }
        guard case .text(let text) = value else { return nil }
        switch self.kind {
        case .flag:
            let word = text.lowercased()
            return ["true", "on", "1"].contains(word)
                ? ["true"] : ["false", "off", "0"].contains(word) ? ["false"] : nil
        case .integer(let range): return Int(text).map(range.contains) == true ? [text] : nil
        case .text, .texts: return [text]
        case .word(let words): return words.contains(text.lowercased()) ? [text.lowercased()] : nil
        case .character(let mayBeEmpty):
            let bytes = Array(text.utf8)
            if text == "\\t" { return ["\t"] }
            guard bytes.count == 1 else { return bytes.isEmpty && mayBeEmpty ? [text] : nil }
            return [0, 0x0A, 0x0D].contains(bytes[0]) ? nil : [text]
        }
    }

    fileprivate var expectation: String {
        switch self.kind {
        case .flag: "true or false"
        case .integer(let range): "an integer from \(range.lowerBound) to \(range.upperBound)"
        case .text: "a string"
        case .texts: "a string or a list of strings"
        case .character: "one ASCII character"
        case .word(let words): "one of " + words.listed
        }
    }
}

/// The validated options of a table, keyed by their canonical names.
struct FormatOptions: Sendable {
    private var values: [String: [String]] = [:]

    /// The format name as given by the user or by the file extension, such as `tsv`.
    var formatName = ""

    /// Whether the files are the input of `COPY … FROM` in the PostgreSQL dialect.
    var isPostgresCopy = false

    /// Whether the text is exchanged with a program, as in a topic, so that no spreadsheet will open it.
    var isForPrograms = false

    /// Whether the statement names the format.
    var isFormatGiven = false

    /// The given columns whose types come from a sample of messages.
    var inferredNames: Set<String> = []

    /// The columns of typed files whose values may be rounded.
    var rounding = AcceptedRounding()

    /// Validates options.
    ///
    /// - Parameters:
    ///   - given: The options given in the statement.
    ///   - known: The supported options.
    ///   - ignored: Further options that are accepted without effect.
    ///   - purpose: A description of the operation for error messages, such as `reading csv`.
    /// - Throws: An error for the first option that is unknown, repeated or invalid.
    init(
        _ given: [String: TableOption],
        known: [FormatOption],
        ignoring ignored: [FormatOption] = [],
        for purpose: String
    ) throws(QueryError) {
        for (name, given) in given.sorted(by: { $0.key < $1.key }) {
            guard let option = known.first(where: { $0.names.contains(name) }) else {
                if ignored.contains(where: { $0.names.contains(name) }) { continue }
                let nearest = NearestName.of(name, among: known.flatMap(\.names)).map { "did you mean \($0)? " } ?? ""
                let help = nearest + "the options are " + known.map { $0.names[0] }.sorted().joined(separator: ", ")
                throw QueryError(
                    "unknown-option",
                    "there is no option \(name) for \(purpose)",
                    help: help,
                    at: given.range
                )
            }
            guard let value = option.normalised(given.value) else {
                let found = given.text.map { ", not '\($0)'" } ?? ""
                let message = "the option \(name) must be \(option.expectation)\(found)"
                throw QueryError("option-value", message, at: given.range)
            }
            guard self.values.updateValue(value, forKey: option.names[0]) == nil else {
                let message = "the option \(name) is another name for an option that is already set"
                throw QueryError("option-value", message, help: "remove one of them", at: given.range)
            }
        }
    }

    func texts(_ name: String) -> [String]? { self.values[name] }
    func text(_ name: String) -> String? { self.values[name]?.first }
    func flag(_ name: String) -> Bool? { self.text(name).map { $0 == "true" } }
    func integer(_ name: String) -> Int? { self.text(name).flatMap { Int($0) } }
    func character(_ name: String) -> UInt8? { self.text(name)?.utf8.first }
}
