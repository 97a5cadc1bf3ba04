internal import Columns
internal import Expressions
internal import FluentSyntax
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

extension QuerySession {
    /// The maximum number of tables that are opened to complete a column name.
    private static let completedTableLimit = 16

    package var tableNames: [String] { self.catalog.entries.map(\.name) }

    package var functionNames: [String] {
        ScalarFunctions.names + AggregateFunctions.names + self.catalog.functions.keys
    }

    /// Returns the columns of the tables and files in an unfinished statement, or of the catalog if it mentions none.
    package func columnNames(for statement: String) -> [String] {
        let bytes = Array(statement.utf8)
        let quoted = { (name: String) in name.contains(".") ? name : name.asQuotedName }
        var (scanner, previous, sources) = (LenientScanner(bytes: bytes), "", [String]())
        while let token = scanner.next() {
            let text = String(decoding: bytes[token.range], as: UTF8.self)
            if token.kind == .word, self.catalog[text] != nil { sources.append(quoted(text)) }
            if token.kind == .string, ["from", "join"].contains(previous) || previous.hasPrefix("read_") {
                sources.append("'\(text)'")
            }
            if token.kind != .open { previous = text.lowercased() }
        }
        return (sources.isEmpty ? self.tableNames.map(quoted) : sources).prefix(Self.completedTableLimit).flatMap {
            source in
            DeepStack.run { (try? self.fields(of: source))?.map(\.name) ?? [] }
        }
    }

    private func fields(of source: String) throws(QueryError) -> [Field] {
        let text = QueryText(SourceFile(name: "<input>", text: "DESCRIBE \(source)"))
        let context = BindingContext(
            catalog: self.catalog,
            resolver: StatementRun(self, text: text, output: nil, cancellation: QueryCancellation()).resolver,
            identifiers: PlanIdentifiers(),
            parameters: self.options.parameters,
            nowMicroseconds: 0
        )
        guard let statement = try text.statements().first, case .describe(let fields) = try context.bind(statement)
        else { return [] }
        return fields
    }
}
