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

    /// Returns the next definition of a view, which is not bound yet.
    func object(replacing old: StoredObject, _ builder: DefinitionBuilder) throws(QueryError) -> StoredObject? {
        for written in self.statements {
            guard let (name, kind) = written.replacedView, kind == old.kind,
                (try? builder.newObject(kind, name, written))?.key == old.key,
                case let statement = try written.substituting(builder.options.parameters) ?? written,
                let name = statement.replacedView?.name
            else { continue }
            var object: StoredObject = try builder.newObject(kind, name, statement)
            if !builder.session.hasChosenDialect, let stored = old.definition.settings[Dialect.setting] {
                object.definition.settings[Dialect.setting] = stored
            }
            if kind == .materializedView { object.definition.settings["timezone"] = builder.session.settings.zone }
            return object
        }
        return nil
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
