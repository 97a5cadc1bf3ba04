internal import CatalogCore
internal import Columns
internal import SQLBinder
internal import SQLSyntax

/// The views that a file is about to replace, which an earlier statement replaces with it if it changes their inputs.
struct LaterDefinitions: Sendable {
    /// The next definition of a stored view, which is not bound yet.
    struct Edit {
        let object: StoredObject
        let position: Int

        /// The views that the file creates before the definition, and that it names directly or through one of them.
        let newViews: [StoredObject]

        /// The stored objects whose names occur in those definitions.
        let mentioned: [ObjectKey]
    }

    static let setting: String = "later_definitions"
    static let countSetting: String = "adjacent_definitions"

    private var statements: [(statement: Statement, key: ObjectKey?)] = []

    /// The number of the first statements that no other kind of statement separates from the running one.
    var adjacentCount: Int = 0

    init() {}

    init(_ text: String) throws(QueryError) {
        self.statements = try SQLParser.statements(Array(text.utf8)).filter { $0.replacedView != nil }.map { ($0, nil) }
    }

    /// Returns a copy that knows the key of each view.
    func resolved(_ builder: DefinitionBuilder) -> Self {
        var copy: Self = self
        copy.statements = self.statements.map { statement, _ in
            (statement, statement.replacedView.flatMap { try? builder.newObject($0.kind, $0.name, statement) }?.key)
        }
        return copy
    }

    var keys: Set<ObjectKey> { Set(self.statements.compactMap(\.key)) }

    /// Returns the adjacent definitions that change the text of a stored view.
    func adjacentEdits(in catalog: CatalogState, _ builder: DefinitionBuilder) -> [ObjectKey: Edit] {
        var edits: [ObjectKey: Edit] = [:]
        for case (let written, let key?) in self.statements.prefix(self.adjacentCount) where edits[key] == nil {
            guard let old = catalog[key], let new = try? Self.object(of: written, builder),
                new.definition.text != (old.replacement?.definition ?? old.definition).text
            else { continue }
            edits[key] = try? self.edit(of: old, in: catalog, builder)
        }
        return edits
    }

    func edit(of old: StoredObject, in catalog: CatalogState, _ builder: DefinitionBuilder) throws(QueryError) -> Edit?
    {
        guard
            let position = self.statements.firstIndex(where: {
                $0.statement.replacedView?.kind == old.kind && $0.key == old.key
            }),
            var object = try Self.object(of: self.statements[position].statement, builder)
        else { return nil }
        if !builder.session.hasChosenDialect, let stored = old.definition.settings[Dialect.setting] {
            object.definition.settings[Dialect.setting] = stored
        }
        var names = MentionedNames(in: Array(object.definition.text.utf8))
        var newViews: [StoredObject] = []
        for case (let written, let key?) in self.statements[..<position].reversed() where !catalog.contains(key) {
            guard let new = try Self.object(of: written, builder), names.words.contains(new.bareName.lowercased())
            else { continue }
            names.add(Array(new.definition.text.utf8))
            newViews = [new] + newViews.filter { $0.key != key }
        }
        return Edit(object: object, position: position, newViews: newViews, mentioned: names.keys(in: catalog))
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
                $0.statement.replacedView.map { $0.name.key == own.name.key && $0.name.schema == own.name.schema }
                    == true
            })
        else { return }
        self.statements.remove(at: index)
        self.adjacentCount = max(self.adjacentCount - 1, 0)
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
