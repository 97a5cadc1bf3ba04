package import CatalogCore
internal import Columns
package import ConnectorKit
package import FluentSyntax
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableFormats
internal import WireFormat

/// The source of a submitted job, which receives copies of the stored objects that it uses.
package struct SubmittedSource {
    /// A use of `(stored-table "name" option…)`.
    private struct TableCall {
        let name: String

        /// The range of the symbol and the name.
        let range: Range<Int>
        let options: [String]
        let isWritten: Bool
    }

    /// The name and the items of each form `(source NAME CALL)`, by the start of the call's first item.
    private var sources: [Int: (name: String, range: Range<Int>)] = [:]

    private static let form = "stored-table"

    /// The forms and options whose argument is a sink.
    private static let sinkPositions: Set = ["sink", "side", "sides", "output", "late", "alerts", "dead-letter"]

    /// The prefix of the text that stands for a secret while a table is converted to a call.
    private static let placeholder = "\u{0}"

    private let source: SourceFile
    private let isSQL: Bool
    private var names: MentionedNames
    private var calls: [TableCall] = []
    private var hasQuery = false
    private var hasJoin: Bool = false
    private var hasEventTime = false
    private var bindsForm = false

    package init(_ source: SourceFile, isSQL: Bool) {
        (self.source, self.isSQL) = (source, isSQL)
        self.names = MentionedNames(in: isSQL ? source.bytes : [])
        let marks = ["sql", Self.form, PinnedObjects.parameter("")]
        guard !isSQL, marks.contains(where: { source.bytes.firstRange(of: $0.utf8) != nil }) else { return }
        var (texts, pending) = ([String](), [(Reader.read(source).forms, false)])
        while let (items, isWritten) = pending.popLast() {
            pending += self.scan(items, isWritten: isWritten, texts: &texts)
        }
        if self.bindsForm { self.calls = [] }
        // A query may be computed from any of the program's strings.
        for text in texts where self.hasQuery { self.names.add(Array(text.utf8)) }
        let prefix = PinnedObjects.parameter("")
        self.names.secrets = Set(texts.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) })
    }

    /// Whether the program can be checked only with a cluster's catalog.
    package var needsCatalog: Bool { !self.calls.isEmpty }
    package var mayUseCatalog: Bool { self.isSQL || self.hasQuery || self.needsCatalog || !self.names.secrets.isEmpty }

    /// Examines the items of one form, and returns those of its nested forms.
    private mutating func scan(_ items: [SyntaxNode], isWritten: Bool, texts: inout [String]) -> [([SyntaxNode], Bool)]
    {
        let words = items.map { item -> String in
            switch item.kind {
            case .symbol(let word), .keyword(let word): word
            default: ""
            }
        }
        if words.contains("time") { self.hasEventTime = true }
        if words.first == "join" { self.hasJoin = true }
        if words.first == "sql" { self.hasQuery = true }
        if words.first == "source", items.count == 3, case .list(let call) = items[2].kind, call.count == 2 {
            self.sources[call[0].range.start] = (words[1], items[0].range.start..<items[2].range.end)
        }
        if words.first == Self.form, items.count > 1, case .string(let name) = items[1].kind {
            let range = items[0].range.start..<items[1].range.end
            self.calls.append(TableCall(name: name, range: range, options: words, isWritten: isWritten))
        } else if words.contains(Self.form) {
            self.bindsForm = true
        }
        var nested: [([SyntaxNode], Bool)] = []
        for (index, item) in items.enumerated() {
            let isSink = isWritten || !Self.sinkPositions.isDisjoint(with: [words[0], words[max(index - 1, 0)]])
            switch item.kind {
            case .list(let inner), .map(let inner): nested.append((inner, isSink && words[0] != "source"))
            case .vector(let inner): nested.append((inner, isSink))
            case .string(let text): texts.append(text)
            default: break
            }
        }
        return nested
    }

    /// Returns the source with its stored objects, and with a connector's call in place of each `stored-table`.
    package func pinning(_ catalog: CatalogState, connectors: any ConnectorResolver) throws(QueryFailure) -> [UInt8] {
        var (bytes, keys) = (self.source.bytes, self.names.keys(in: catalog))
        for call in self.calls.sorted(by: { $0.range.lowerBound > $1.range.lowerBound }) {
            let source =
                catalog[Self.key(of: call)]?.kind == .materializedView ? self.sources[call.range.lowerBound] : nil
            let outcome = DeepStack.run {
                Result { () throws(QueryError) in
                    if let source {
                        Self.text(ofView: Self.key(of: call), as: source.name)
                    } else {
                        try self.text(of: call, catalog, connectors)
                    }
                }
            }
            if source != nil { keys.append(Self.key(of: call)) }
            do throws(QueryError) {
                let lineBreaks = bytes[source?.range ?? call.range].filter { $0 == UInt8(ascii: "\n") }
                bytes.replaceSubrange(source?.range ?? call.range, with: Array(try outcome.get().utf8) + lineBreaks)
            } catch {
                let range = SourceRange(start: call.range.lowerBound, end: call.range.upperBound)
                let problem = Diagnostic(.error, error.code, error.message, help: error.help, at: range)
                let text = DiagnosticRenderer(source: self.source).text(problem)
                throw QueryFailure(text: text, diagnostic: problem, isRefusal: true)
            }
            keys += catalog.expansion(of: [Self.key(of: call)]).filter { $0.namespace == .secret }
        }
        return bytes + PinnedObjects.lines(for: keys, in: catalog, isSQL: self.isSQL).utf8
    }

    /// Returns the refusal of a source that combines a view with another input whose versions hide a common origin.
    package func skewRefusal(
        about pinned: PinnedObjects,
        in catalog: CatalogState,
        connectors: any ConnectorResolver
    ) -> String? {
        let formats = StreamFormats(formats: FormatCatalog(connectors: connectors), connectors: connectors)
        let groups: [[ObjectKey]] = self.combinedObjects(among: pinned)
        let view: StoredObject? = DeepStack.run {
            groups.lazy.compactMap { keys in
                InputOrigins(
                    of: pinned.catalog.expansion(of: keys),
                    in: catalog,
                    capture: { $0?.current?.capture?.name },
                    database: { try? catalog.reference(of: $0).flatMap(formats.transactionLog) }
                ).unversioned
            }.first
        }
        let advice: String =
            self.isSQL ? "add SET allow_skew = true" : "combine them in a materialized view WITH (allow_skew = true)"
        return view.map {
            "the job names \($0.title) and another input that follow the same view or database, and can see a transaction "
                + "in one before the other; to accept that, \(advice)"
        }
    }

    /// Returns the objects of each statement that must read them at a common version.
    private func combinedObjects(among pinned: PinnedObjects) -> [[ObjectKey]] {
        guard self.isSQL else { return self.hasQuery || self.hasJoin ? [pinned.catalog.objects.map(\.key)] : [] }
        let bytes: [UInt8] = Array(self.source.bytes.prefix(pinned.programLength))
        var (allowed, defined, groups): (Set<String>, [String: [ObjectKey]], [[ObjectKey]]) = ([], [:], [])
        for range in QuerySession.statementRanges(in: bytes) {
            let outline = StatementOutline(Array(bytes[range]))
            if let (name, isOn) = outline.flag, ["allow_skew", "allow_stale"].contains(name) {
                if isOn { allowed.insert(name) } else { allowed.remove(name) }
            }
            // A later statement may read an object through a definition of the job.
            let names = MentionedNames(in: outline.bytes)
            let keys: [ObjectKey] = Set(names.keys(in: pinned.catalog) + names.words.flatMap { defined[$0] ?? [] })
                .sorted()
            if let name = outline.createdName { defined[name] = keys }
            if allowed.isEmpty, !outline.isDeclaration { groups.append(keys) }
        }
        return groups
    }

    private static func key(of call: TableCall) -> ObjectKey {
        .relation(String(call.name.lowercased().trimmingPrefix("public.")))
    }

    /// Returns the items that replace those of a view's source form, as ``ProgramViews`` expects them.
    private static func text(ofView view: ObjectKey, as name: String) -> String {
        let map = JSONValue.string(ProgramViews.mapName(of: view)).text
        return
            "source \(name)-checkpoints (changes (distributed-map \(map)))) (flow \(name) \(name)-checkpoints (columns :n 'bigint)"
    }

    /// Throws if a program would read other rows than a query of the table returns.
    private func checkSource(_ table: TableDefinition, _ reference: TableReference) throws(QueryError) {
        let hasOwnColumns = table.hasComputedColumns || !reference.metadata.isEmpty
        if hasOwnColumns || reference.options["on_error"] != nil {
            let subject = hasOwnColumns ? "computed or metadata columns" : "the option on_error"
            let message = "the table '\(table.name)' has \(subject), which only SQL supports"
            throw QueryError("unsupported", message, help: "use it in a SQL file, or store a second table without that")
        }
        guard reference.watermark != nil, !self.hasEventTime else { return }
        let message = "the watermark of the table '\(table.name)' does not apply to a program"
        throw QueryError("unsupported", message, help: "name the event time with :time")
    }

    private func text(
        of call: TableCall,
        _ catalog: CatalogState,
        _ connectors: any ConnectorResolver
    ) throws(QueryError) -> String {
        let (key, formats) = (Self.key(of: call), FormatCatalog(connectors: connectors))
        let pinned = PinnedObjects(in: Array(PinnedObjects.lines(for: [key], in: catalog).utf8))
        let parameters = pinned.secrets.map(PinnedObjects.parameter).map { ($0, Self.placeholder + $0) }
        let context = BindingContext(
            catalog: Catalog(),
            resolver: DeclaredTables(stored: StoredScope(pinned.catalog)),
            identifiers: PlanIdentifiers(),
            parameters: Dictionary(parameters) { $1 },
            nowMicroseconds: 0
        )
        guard catalog[key]?.kind == .table,
            let table = try context.storedTable(Name(key.name, at: call.range), isWritten: call.isWritten),
            let reference = table.external
        else {
            let help =
                switch catalog[key]?.kind {
                case nil: "SHOW TABLES lists them"
                case .materializedView:
                    "a dataflow reads a materialized view with (source NAME (stored-table \"\(call.name)\")), without options"
                default: "read a view with (sql \"SELECT …\") in a dataflow"
                }
            let isView = catalog[key]?.kind == .materializedView
            let message =
                isView
                ? "cannot read the materialized view '\(call.name)' in this form"
                : "there is no stored table '\(call.name)'"
            throw QueryError("unknown-table", message, help: help)
        }
        if !call.isWritten { try self.checkSource(table, reference) }
        let settings = try StreamFormats(formats: formats, connectors: connectors)
            .programCall(reference, fields: table.fields, isWritten: call.isWritten)
        let options = settings.options.filter { !call.options.contains($0.key) }.sorted { $0.key < $1.key }
        return ([settings.name] + settings.arguments.map(Self.text) + options.map { ":\($0) \(Self.text(of: $1))" })
            .joined(separator: " ")
    }

    private static func text(of value: SettingValue) -> String {
        switch value {
        case .nil, .call, .other: return "nil"
        case .boolean(let flag): return "\(flag)"
        case .integer(let number): return "\(number)"
        case .float(let number): return "\(number)"
        case .string(let text):
            guard text.hasPrefix(Self.placeholder) else { return JSONValue.string(text).text }
            return "(param \(JSONValue.string(String(text.dropFirst())).text))"
        case .list(let items): return "[" + items.map(Self.text).joined(separator: " ") + "]"
        case .map(let entries):
            let pairs = entries.sorted { $0.key < $1.key }.flatMap { [SettingValue.string($0), $1] }
            return "{" + pairs.map(Self.text).joined(separator: " ") + "}"
        }
    }
}

/// A resolver that binds the declarations of stored tables without opening them.
struct DeclaredTables: TableResolver {
    let stored: (any StoredObjects)?

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        throw QueryError("unsupported", "the declaration of a table cannot read another table")
    }
}
