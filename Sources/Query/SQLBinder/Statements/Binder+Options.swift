internal import Columns
internal import SQLSyntax

extension Binder {
    /// Builds a table reference for files or a connector from its options.
    func reference(paths: [String], format: String?, _ options: [OptionSyntax]) throws(QueryError) -> TableReference {
        var reference = TableReference(paths: paths, format: format)
        var keys: Set<String> = []
        for option in options {
            guard keys.insert(option.name.key).inserted else { throw .duplicate("option", option.name) }
            try self.checkSecrets(in: option)
            switch (option.name.key, option.value) {
            case ("path", let value?) where paths.isEmpty:
                reference.paths = try self.paths(value, at: option.name.range)
            case ("connector", _): reference.connector = try self.text(of: option).lowercased()
            case ("format", _) where format == nil: reference.format = try self.text(of: option).lowercased()
            case ("columns", .structure(let members)): reference.fields = try self.fields(members)
            case ("types", .structure(let members)), ("dtypes", .structure(let members)),
                ("column_types", .structure(let members)), ("hive_types", .structure(let members)):
                reference.fieldTypes += try self.fields(members)
            default:
                reference.options[option.name.key] = TableOption(
                    try self.value(of: option.value),
                    at: option.name.range
                )
            }
        }
        return reference
    }

    /// Returns the destination of `COPY … TO` with the defaults of the dialect.
    func destination(
        of path: String,
        _ options: [OptionSyntax],
        at range: Range<Int>
    ) throws(QueryError) -> TableReference {
        var destination: TableReference = try self.reference(paths: [path], format: nil, options)
        guard destination.connector == nil else { return destination }
        if self.dialect == .postgres, destination.format == "csv", destination.options["header"] == nil {
            destination.options["header"] = TableOption(.text("false"))
        }
        guard destination.fields == nil, destination.fieldTypes.isEmpty else {
            let message: String = "the options columns and types do not apply to the output"
            throw QueryError("option-value", message, help: "cast the values in the query", at: range)
        }
        return destination
    }

    func paths(_ syntax: OptionSyntax.Value, at range: Range<Int>) throws(QueryError) -> [String] {
        let items = if case .list(let items) = syntax { items } else { [syntax] }
        var paths: [String] = []
        for item in items {
            guard case .text(let path) = try self.value(of: item) else {
                throw QueryError(
                    "invalid-argument",
                    "a path must be a string",
                    help: "write 'path' or ['a', 'b']",
                    at: range
                )
            }
            paths.append(path)
        }
        return paths
    }

    private func text(of option: OptionSyntax) throws(QueryError) -> String {
        guard option.value != nil, case .text(let text) = try self.value(of: option.value) else {
            let help = "write it in single quotes"
            throw QueryError(
                "invalid-argument",
                "'\(option.name.text)' needs a single value",
                help: help,
                at: option.name.range
            )
        }
        return text
    }

    private func value(of syntax: OptionSyntax.Value?) throws(QueryError) -> TableOption.Value {
        var values: [TableOption.Value] = []
        switch syntax {
        case nil: return .text("true")
        case .expression(let expression): return .text(try self.text(of: expression))
        case .word(let word): return .text(["true", "false"].contains(word.key) ? word.key : word.text)
        case .secret(let name): return .text(try self.secret(name))
        case .list(let items):
            for item in items { values.append(try self.value(of: item)) }
            return .list(values)
        case .structure(let members):
            for member in members { values.append(try self.value(of: member.value)) }
            return .structure(names: members.map(\.name.text), values: values)
        }
    }

    /// Returns the columns of a structure such as `{'id': 'BIGINT'}`.
    private func fields(_ members: [OptionSyntax]) throws(QueryError) -> [Field] {
        var fields: [Field] = []
        var names: Set<String> = []
        for member in members {
            guard names.insert(member.name.text).inserted else { throw .duplicate("column", member.name) }
            let text = try self.text(of: member)
            do {
                fields.append(try SQLParser.field(member.name.text, type: text))
            } catch {
                var error = error
                error.range = if case .expression(let syntax) = member.value { syntax.range } else { member.name.range }
                throw error
            }
        }
        return fields
    }
}
