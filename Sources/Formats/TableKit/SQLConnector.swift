package import Columns
package import ConnectorKit
package import CoreTypes

/// The connectors that SQL's syntax implies, as in `FROM 'path'` and `COPY … TO '-'`.
package enum StandardConnector {
    package static let fileSource = "distributed-files"
    package static let fileSink = "distributed-path"
    package static let input = "stdin"
    package static let output = "stdout"

    /// The values of the option `connector` that mean the same as omitting it.
    package static let fileNames = ["files", "filesystem", Self.fileSource, Self.fileSink]

    /// The table that discards its rows, for which standard output is opened but never written.
    fileprivate static let discarding = ConnectorDeclaration(Self.output, as: [.streamSink])
        .with(ConnectorTraits(.nothing, sqlNames: ["blackhole"]))
}

/// The connector that the option `connector` of a SQL table selects.
package struct SQLConnector: Sendable {
    /// The value of the option.
    package let name: String
    package let factory: (any ConnectorFactory)?

    /// The declarations for all roles, which are empty if the connector is unknown.
    package let declarations: [ConnectorDeclaration]
    package let traits: ConnectorTraits

    package init(_ option: String?, among factories: [any ConnectorFactory]) {
        let name = option?.lowercased() ?? StandardConnector.fileNames[0]
        let (all, isFiles) = (factories.flatMap(\.declarations), StandardConnector.fileNames.contains(name))
        let aliased = (all + [StandardConnector.discarding]).filter {
            isFiles ? $0.traits.resource == .files : $0.traits.sqlNames.contains(name)
        }
        let own = all.filter { $0.name == name }
        // A connector from another package keeps its name if a later release uses that name as an alias.
        let found = aliased.isEmpty || own.first?.traits.resource == .other ? own : aliased
        self.name = name
        self.declarations = found
        self.factory = factories.first { $0.declarations.contains { $0.name == found.first?.name } }
        self.traits = found.first?.traits ?? ConnectorTraits(isFiles ? .files : .other)
    }

    /// Returns the sorted values of the option `connector`, without aliases.
    package static func names(among factories: [any ConnectorFactory]) -> [String] {
        let all = factories.flatMap(\.declarations) + [StandardConnector.discarding]
        let aliases = all.flatMap { $0.traits.sqlNames.dropFirst() }
        return Set(all.map { $0.traits.sqlNames.first ?? $0.name }).subtracting(aliases).sorted()
    }

    /// The connector, if it exchanges typed rows.
    package var typed: (any TableConnector)? { self.traits.hasTypedRows ? self.factory as? any TableConnector : nil }

    package func supports(_ role: ConnectorRole) -> Bool { self.declarations.contains { $0.roles.contains(role) } }

    /// Returns the declaration for a role, or else for the other role on the same side.
    package func declaration(as role: ConnectorRole) -> ConnectorDeclaration? {
        self.declarations.first { $0.roles.contains(role) }
            ?? self.declarations.first { $0.roles.contains { $0.isSource == role.isSource } }
    }

    /// Returns whether the connector has an option in a role, given its name in either language.
    package func declares(_ option: String, as role: ConnectorRole) -> Bool {
        self.declaration(as: role)?.options.contains { $0.name == option.replacing("_", with: "-") } ?? false
    }

    /// Returns the call for one role.
    ///
    /// The same table can be read and written, so the options that apply only to another role are omitted.
    package func call(as role: ConnectorRole, arguments: [String], options: [String: TableOption]) -> ConnectorSettings
    {
        let declaration = self.declaration(as: role)
        let kept = options.filter { key, _ in
            // An entry of a map, such as 'properties.owner', has the roles of the map.
            let name = self.traits.hasTypedRows ? String(key.prefix { $0 != "." }) : key
            return self.declares(name, as: role) || !ConnectorRole.allCases.contains { self.declares(name, as: $0) }
        }
        return ConnectorSettings(
            name: (declaration ?? self.declarations.first)?.name ?? self.name,
            arguments: arguments.map { .string($0) },
            options: (declaration?.options ?? []).settings(from: kept)
        )
    }

    /// Returns the call for one role, and throws if it does not match the declaration.
    package func checkedCall(
        as role: ConnectorRole,
        arguments: [String],
        options: [String: TableOption]
    ) throws(QueryError) -> ConnectorSettings {
        guard let declaration = self.declaration(as: role) else {
            let message = "the connector '\(self.name)' supports only \(role.isSource ? "writing" : "reading")"
            throw QueryError("unsupported", message)
        }
        if !role.isSource, let name = self.typed?.snapshotOptions.first(where: options.keys.contains) {
            let help = "declare another table without it to write to the current version"
            throw QueryError("unsupported", "a table with the option \(name) is read-only", help: help)
        }
        let call = self.call(as: role, arguments: arguments, options: options)
        guard let problem = declaration.problems(with: KnownSettings(call)).first else { return call }
        var subject = "the connector '\(self.name)'"
        if case .optionValue(let name) = problem.place { subject = "the option " + name.replacing("-", with: "_") }
        let message = "\(subject) \(problem.predicate.replacing(" :", with: " "))"
        throw QueryError(problem.kind.rawValue, message, help: problem.help)
    }
}
