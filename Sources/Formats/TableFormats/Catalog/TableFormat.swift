internal import Columns
internal import ConnectorKit
internal import WireFormat

/// A file format that queries can read and write.
///
/// Each format has its own folder in this target and an entry in ``FormatCatalog/formats``.
protocol TableFormat: Sendable {
    /// The accepted values of the `format` option.
    ///
    /// The first is the canonical name.
    var names: [String] { get }

    /// The file extensions, without the dot.
    ///
    /// The first is used for the part files of a directory.
    var extensions: [String] { get }

    /// The format-specific read options, in addition to those that all formats accept.
    var readOptions: [FormatOption] { get }
    var writeOptions: [FormatOption] { get }

    /// The content type of the encoded output, which is `.bytes` for binary formats.
    ///
    /// Whole-file compression is not applied to binary formats.
    var content: SinkContent { get }

    /// Detects from its first bytes whether a file with an unknown extension is in this format.
    func recognises(_ head: [UInt8]) -> Bool

    /// Opens a table, and writes the metadata that ``reopen(_:options:from:)`` needs to `description`.
    func open(
        _ input: TableInput,
        options: FormatOptions,
        columns: DeclaredColumns,
        description: inout MessageWriter
    ) throws(QueryError) -> any Table

    /// Reopens a table from the description written by another process, without examining its files.
    func reopen(
        _ input: TableInput,
        options: FormatOptions,
        from description: inout MessageReader
    ) throws(QueryError) -> any Table

    /// Opens one file of a typed format for a FluentAI job.
    func openRecords(_ path: String, of source: any FileSource, options: FormatOptions) throws(QueryError) -> any Table

    /// Checks the options, and returns a function that creates an encoder for each file.
    func encoders(
        for fields: [Field],
        options: FormatOptions
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder

    /// Returns the schema with which a FluentAI sink writes, or nil if the format has no option for one.
    func recordSchema(_ call: ConnectorSettings) throws(QueryError) -> RecordSchema?
}

/// The columns and types that a statement declares for a table.
struct DeclaredColumns {
    /// All columns that are stored in the files, or nil if they are inferred.
    var fields: [Field]?

    /// The explicit types that override inference for individual columns.
    var types: [Field] = []

    /// Returns the declared type, if any, for each of the named file columns.
    func types(of names: [String]) throws(QueryError) -> [SQLType?] {
        var types = [SQLType?](repeating: nil, count: names.count)
        for (field, place) in zip(self.types, names.places(of: self.types.map(\.name))) {
            guard let place else { throw names.unknownColumn(field.name, in: "the option types") }
            types[place] = field.type
        }
        return types
    }
}

extension [String] {
    /// Returns the index of each name.
    ///
    /// Case-sensitive matches are preferred to case-insensitive ones, and no index is used twice.
    func places(of names: [String]) -> [Int?] {
        let exact = Dictionary(zip(self, self.indices)) { first, _ in first }
        let places = names.map { exact[$0] }
        guard places.contains(nil) else { return places }
        let used = Set(places)
        let unused = self.indices.filter { !used.contains($0) }.map { (self[$0].lowercased(), $0) }
        var folded = Dictionary(unused) { first, _ in first }
        return zip(names, places).map { $1 ?? folded.removeValue(forKey: $0.lowercased()) }
    }

    /// The first few names, quoted for an error message.
    var listed: String {
        let limit = 20
        let shown = self.prefix(limit).map { "'\($0.prefix(60))'" }.joined(separator: ", ")
        return self.count > limit ? "\(shown) and \(self.count - limit) more" : shown
    }

    /// Returns the error for a declared column that is not among these names.
    func unknownColumn(_ name: String, in origin: String) -> QueryError {
        let nearest = NearestName.of(name, among: self).map { "did you mean '\($0)'? " } ?? ""
        let message = "\(origin) names the column '\(name)', which the input does not have"
        return QueryError("unknown-column", message, help: "\(nearest)the columns are \(self.listed)")
    }
}
