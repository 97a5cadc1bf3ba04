internal import CatalogCore
internal import Columns
internal import SQLBinder
internal import SQLSyntax

/// The views that a file is about to replace, which an earlier statement replaces with it if it would break them.
struct LaterDefinitions: Sendable {
    static let setting: String = "later_definitions"

    private var statements: [Statement] = []

    init() {}

    init(_ text: String) throws(QueryError) {
        self.statements = try SQLParser.statements(Array(text.utf8)).filter { $0.replacedView != nil }
    }

    func keys(_ builder: DefinitionBuilder) -> Set<ObjectKey> {
        Set(self.statements.compactMap { Self.key(of: $0, builder) })
    }

    private static func key(of statement: Statement, _ builder: DefinitionBuilder) -> ObjectKey? {
        statement.replacedView.flatMap { try? builder.newObject($0.kind, $0.name, statement) }?.key
    }

    /// Returns the next definition of a view, which is not bound yet.
    func object(replacing old: StoredObject, _ builder: DefinitionBuilder) throws(QueryError) -> StoredObject? {
        let written = self.statements.first {
            $0.replacedView?.kind == old.kind && Self.key(of: $0, builder) == old.key
        }
        guard let written, var object = try Self.object(of: written, builder) else { return nil }
        if !builder.session.hasChosenDialect, let stored = old.definition.settings[Dialect.setting] {
            object.definition.settings[Dialect.setting] = stored
        }
        return object
    }

    /// Returns the views that the file creates before a definition, and that it names directly or through one of them.
    func newViews(
        readBy reader: StoredObject,
        in catalog: CatalogState,
        _ builder: DefinitionBuilder
    ) throws(QueryError) -> [StoredObject] {
        var names = MentionedNames(in: Array(reader.definition.text.utf8))
        var found: [StoredObject] = []
        for written in self.statements.prefix(while: { Self.key(of: $0, builder) != reader.key }).reversed() {
            guard let key = Self.key(of: written, builder), !catalog.contains(key),
                let object = try Self.object(of: written, builder), names.words.contains(object.bareName.lowercased())
            else { continue }
            names.add(Array(object.definition.text.utf8))
            found = [object] + found.filter { $0.key != key }
        }
        return found
    }

    private static func object(of written: Statement, _ builder: DefinitionBuilder) throws(QueryError) -> StoredObject?
    {
        let statement: Statement = try written.substituting(builder.options.parameters) ?? written
        guard let (name, kind) = statement.replacedView else { return nil }
        var object: StoredObject = try builder.newObject(kind, name, statement)
        if kind == .materializedView { object.definition.settings["timezone"] = builder.session.settings.zone }
        return object
    }

    /// Forgets the next definition of a view, whose own statement is running.
    mutating func remove(_ statement: Statement) {
        guard let own = statement.replacedView,
            let index = self.statements.firstIndex(where: {
                $0.replacedView.map { $0.name.key == own.name.key && $0.name.schema == own.name.schema } == true
            })
        else { return }
        self.statements.remove(at: index)
    }
}

extension Statement {
    fileprivate var replacedView: (name: Name, kind: StoredObject.Kind)? {
        switch self.kind {
        case .createView(let new, _, _) where new.replaces: (new.name, .view)
        case .stored(.createView(let new, _, _, _)) where new.replaces: (new.name, .materializedView)
        default: nil
        }
    }
}
