internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// The functions whose result is fixed because Weir lacks the feature that they describe, by argument count.
    private static let constantFunctions: [String: (counts: ClosedRange<Int>, value: Expression)] = {
        let (noText, noNumber) = (Expression.literal(.null, .text), Expression.literal(.null, .bigint))
        let rows: [(String, ClosedRange<Int>, Expression)] = [
            ("pg_get_expr pg_get_constraintdef pg_get_indexdef pg_get_ruledef pg_get_triggerdef", 1...3, noText),
            ("pg_get_statisticsobjdef pg_get_statisticsobjdef_columns pg_get_function_sqlbody", 1...1, noText),
            ("pg_get_partkeydef pg_get_partition_constraintdef pg_relation_filepath", 1...1, noText),
            ("obj_description shobj_description col_description pg_get_serial_sequence", 1...2, noText),
            ("pg_table_size pg_relation_size pg_total_relation_size pg_indexes_size", 1...2, noNumber),
            ("pg_database_size pg_tablespace_size pg_stat_get_numscans", 1...1, noNumber),
            ("inet_server_addr inet_client_addr pg_export_snapshot", 0...0, noText),
            ("inet_server_port inet_client_port txid_current", 0...0, noNumber),
            ("pg_postmaster_start_time", 0...0, .literal(.null, .timestamptz)),
            (
                "pg_index_column_has_property pg_index_has_property pg_indexam_has_property", 2...3,
                .literal(.null, .boolean)
            ),
            ("pg_blocking_pids", 1...1, .literal(.bytes([]), .list(.integer))),
            ("acldefault", 2...2, .literal(.null, .list(.text))),
            (
                "pg_type_is_visible pg_function_is_visible pg_collation_is_visible pg_operator_is_visible", 1...1,
                .always
            ),
            ("pg_opclass_is_visible pg_opfamily_is_visible pg_conversion_is_visible", 1...1, .always),
            ("pg_ts_config_is_visible pg_statistics_obj_is_visible", 1...1, .always), ("pg_has_role", 2...3, .always),
            ("pg_relation_is_publishable pg_is_other_temp_schema row_security_active", 1...1, .never),
            ("pg_is_in_recovery pg_is_wal_replay_paused", 0...0, .never), ("pg_my_temp_schema", 0...0, .bigint(0)),
            ("pg_advisory_unlock_all", 0...0, .literal(.text(""), .text)),
            ("getdatabaseencoding pg_client_encoding", 0...0, .literal(.text("UTF8"), .text)),
        ]
        return rows.reduce(into: [:]) { all, row in
            for name in row.0.split(separator: " ") { all[String(name)] = (row.1, row.2) }
        }
    }()

    private static let privilegeFunctions = Set(
        ["table", "column", "any_column", "schema", "database", "function", "sequence", "type", "tablespace"].map {
            "has_\($0)_privilege"
        }
    )

    /// The settings that also exist without a connection.
    private static let fixedSettings = [
        "server_version": "14.0", "server_version_num": "140000", "server_encoding": "UTF8", "max_index_keys": "32",
        "standard_conforming_strings": "on", "default_table_access_method": "heap",
    ]

    private var session: SessionDescription {
        self.context.record.readsSession = true
        return self.context.catalog.session
    }

    /// All settings, by their displayed names.
    var settings: [String: String] {
        let path = self.context.catalog.environment.searchPath
        var settings = Self.fixedSettings
        settings["search_path"] = path.isEmpty ? "public" : path.joined(separator: ", ")
        settings["TimeZone"] = TimeContext.current.displayName
        return settings.merging(self.session.settings) { $1 }
    }

    /// Returns a call of a function on single values, which gives NULL if its first argument is NULL.
    ///
    /// This is slow for each row, and therefore suits only the catalog. Calls with one name must have the same body.
    func computed(
        _ name: String,
        _ arguments: [Expression],
        _ type: SQLType,
        _ body: @escaping @Sendable ([Scalar]) throws(QueryError) -> Scalar
    ) throws(QueryError) -> Expression {
        let constants = arguments.compactMap { $0.readsColumns ? nil : $0.folded().literalValue }
        if constants.count == arguments.count {
            do {
                return .literal(constants[0] == .null ? .null : try body(constants), type)
            } catch {
                throw QueryError(error.code, error.message, help: error.help, at: arguments[0].range)
            }
        }
        let function =
            self.system.functions[name]
            ?? ExternalFunction(name, isVolatile: false) {
                { batch throws(QueryError) in
                    let results = try (0..<batch.count).map { row throws(QueryError) -> Scalar in
                        batch.columns[0].isNull(row) ? .null : try body(batch.columns.map { $0[row] })
                    }
                    return Column(type.storage, results)
                }
            }
        // GROUP BY recognises a repeated call by the identity of its function.
        self.system.functions[name] = function
        return Expression(.external(function), arguments, type: type)
    }

    /// Binds a function that is written without parentheses, or returns nil for any other name.
    func sessionValue(_ name: Name) throws(QueryError) -> Expression? {
        // `user` is a common name of a column, so the default dialect reports that the column is missing.
        let isKeyword =
            ["current_user", "session_user", "current_role", "current_catalog", "current_schema"].contains(name.key)
            || name.key == "user" && self.dialect == .postgres
        return isKeyword && !name.isQuoted ? try self.sessionCall(name.key, []) : nil
    }

    /// Binds one of PostgreSQL's system information functions.
    ///
    /// For any other function, it returns nil and replaces values such as a `regclass` with their names if necessary.
    func systemCall(
        _ name: String,
        _ arguments: inout [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        if self.context.catalog.functions[name] == nil {
            if let (counts, value) = Self.constantFunctions[name], counts.contains(arguments.count) { return value }
            if let value = try self.sessionCall(name, arguments) { return value }
            if let value = try self.objectCall(name, arguments, scope) { return value }
            if let value = try self.formattingCall(name, arguments) { return value }
            if scope.clause.name == Clause.select.name,
                let rows = try self.systemRowList(name, arguments, syntax, scope)
            {
                return try self.unnest(rows, syntax, scope)
            }
        }
        guard let alias = arguments.lazy.compactMap({ OIDAlias($0.type) }).first else { return nil }
        if name == "pg_typeof" {
            return .literal(.text(alias.rawValue + (arguments[0].type.isList ? "[]" : "")), .text)
        }
        let isChoice = ["coalesce", "nullif", "greatest", "least"].contains(name)
        arguments = try isChoice ? self.unifyingAliases(arguments, scope) : arguments.map(self.aliasName)
        return nil
    }

    private func coerced(_ arguments: [Expression], to types: SQLType...) throws(QueryError) -> [Expression] {
        try zip(arguments, types).map { value, type throws(QueryError) in
            try .makeImplicitCast(self.aliasOID(value), to: type)
        }
    }

    private func sessionCall(_ name: String, _ arguments: [Expression]) throws(QueryError) -> Expression? {
        switch (name, arguments.count) {
        case ("user", 0), ("current_user", 0), ("session_user", 0), ("current_role", 0):
            return .literal(.text(self.session.user), .text)
        case ("current_database", 0), ("current_catalog", 0): return .literal(.text(self.session.database), .text)
        case ("pg_backend_pid", 0): return .literal(.integer(self.session.processID), .integer)
        case ("version", 0):
            let number = self.settings["server_version", default: ""].prefix { $0 != " " }
            return .literal(.text("PostgreSQL \(number) (Weir) on Linux, 64-bit"), .text)
        case ("current_schema", 0): return .literal(.text(try self.systemObjects().path[0]), .text)
        case ("current_schemas", 1):
            let path = try self.systemObjects().path
            return try self.computed(name, self.coerced(arguments, to: .boolean), .list(.text)) { values in
                let implicit = values[0] == .boolean(true) && !path.contains("pg_catalog") ? ["pg_catalog"] : []
                return .list((implicit + path).map(Scalar.text), .text)
            }
        case ("current_setting", 1) where arguments[0].stringValue?.lowercased() == "timezone": return nil
        case ("current_setting", 1...2):
            let settings = Dictionary(self.settings.map { ($0.key.lowercased(), $0.value) }) { first, _ in first }
            let values = try self.coerced(arguments, to: .text, .boolean)
            return try self.computed(name, values, .text) { values throws(QueryError) in
                let value = settings[values[0].asText.lowercased()]
                guard value == nil, values.last != .boolean(true) else { return .optionalText(value) }
                let message = "there is no setting named '\(values[0].asText.prefix(200))'"
                throw QueryError("unknown-object", message, help: "pg_settings lists the settings")
            }
        case ("pg_cancel_backend", 1), ("pg_terminate_backend", 1):
            return try self.cancelClient(name, self.coerced(arguments, to: .bigint)[0])
        case ("pg_terminate_backend", 2):
            throw .unsupportedSyntax("a timeout for \(name)", "omit the second argument", at: arguments[1].range)
        case ("set_config", 3): return try self.changeSetting(self.coerced(arguments, to: .text, .text, .boolean))
        case (_, 2...4) where Self.privilegeFunctions.contains(name):
            let granted = ["select", "usage", "connect", "execute"] + (self.session.isSuperuser ? ["create"] : [])
            return try self.computed(name, self.coerced(arguments.suffix(1), to: .text), .boolean) { values in
                let wanted = values[0].asText.lowercased().filter { $0 != " " }.split(separator: ",")
                return .boolean(wanted.contains { granted.contains(String($0)) })
            }
        default: return nil
        }
    }

    private func cancelClient(_ name: String, _ processID: Expression) throws(QueryError) -> Expression {
        guard let clients = self.session.clients, self.activeViews.isEmpty else {
            let help = "run it as a query on the node that serves the client"
            throw .unsupportedSyntax("\(name) in a view or without a server", help, at: processID.range)
        }
        guard self.session.isSuperuser else {
            let help = "use a token with the role admin, or send a cancel request from the client itself"
            throw QueryError("permission-denied", "only an administrator can call \(name)", help: help)
        }
        self.system.cancelCount += 1
        let function = ExternalFunction(name, isVolatile: true) {
            { batch throws(QueryError) in
                let results = (0..<batch.count).map { row -> Scalar in
                    guard case .int64(let number) = batch.columns[0][row] else { return .null }
                    guard let known = Int32(exactly: number) else { return .boolean(false) }
                    return .boolean(clients.cancel(processID: known, terminates: name == "pg_terminate_backend"))
                }
                return Column(SQLType.boolean.storage, results)
            }
        }
        return Expression(.external(function), [processID], type: .boolean)
    }

    private func changeSetting(_ arguments: [Expression]) throws(QueryError) -> Expression {
        let range = arguments[0].range
        guard let change = self.context.changeSetting, !self.session.settings.isEmpty, self.activeViews.isEmpty else {
            throw .unsupportedSyntax(
                "set_config in a view, outside SELECT or without a connection to a server",
                "use SET",
                at: range
            )
        }
        self.context.record.changesSettings = true
        let function = ExternalFunction("set_config", isVolatile: true) {
            { batch throws(QueryError) in
                let (names, values, flags) = (batch.columns[0], batch.columns[1], batch.columns[2])
                for row in 0..<batch.count {
                    try change((names[row].asText, values[row].asText, flags[row] == .boolean(true)))
                }
                return values
            }
        }
        return Expression(.external(function), arguments, type: .text)
    }

    /// Binds a function that describes the object with a given OID or name.
    private func objectCall(_ name: String, _ arguments: [Expression], _ scope: Scope) throws(QueryError) -> Expression?
    {
        func lookUp(
            _ alias: OIDAlias,
            _ type: SQLType,
            _ body: @escaping @Sendable (SystemObjects, Int) -> Scalar?
        ) throws(QueryError) -> Expression {
            let objects = try self.systemObjects()
            return try self.computed(name, [self.oid(arguments[0], of: alias)], type) {
                body(objects, $0[0].asInteger) ?? .null
            }
        }
        switch (name, arguments.count) {
        case ("pg_table_is_visible", 1):
            return try lookUp(.regclass, .boolean) { all, oid in all.relation(oid).map { .boolean(all.isVisible($0)) } }
        case ("pg_get_viewdef", 1...2): return try lookUp(.regclass, .text) { $0.relation($1)?.terminatedDefinition }
        case ("pg_get_userbyid", 1):
            return try lookUp(.regrole, .text) { all, oid in
                .text(all.roles.first { $0.oid == oid }?.name ?? "unknown (OID=\(oid))")
            }
        case ("pg_get_function_result", 1):
            return try lookUp(.regproc, .text) { $0.function($1).map { .text(PostgresType($0.type).displayName) } }
        case ("pg_get_function_arguments", 1), ("pg_get_function_identity_arguments", 1):
            return try lookUp(.regproc, .text) { all, oid in
                let parameters = all.function(oid)?.parameters.map { "\($0.name) \(PostgresType($0.type).displayName)" }
                return .optionalText(parameters?.joined(separator: ", "))
            }
        case (_, 1) where name.hasPrefix("to_reg"):
            guard let alias = OIDAlias(rawValue: String(name.dropFirst("to_".count))) else { return nil }
            let oid = try self.oid(self.coerced(arguments, to: .text)[0], of: alias, isLenient: true)
            return alias.value(try self.reusable(oid, scope))
        default: return nil
        }
    }

    private func formattingCall(_ name: String, _ arguments: [Expression]) throws(QueryError) -> Expression? {
        switch (name, arguments.count) {
        case ("format_type", 2):
            return try self.computed(name, self.coerced(arguments, to: .bigint, .bigint), .text) { values in
                let type = PostgresType(oid: UInt32(clamping: values[0].asInteger))
                return .text(type?.formatted(modifier: values[1].asInteger) ?? (values[0] == .int64(0) ? "-" : "???"))
            }
        // Clients skip the objects with an old transaction ID, so every object is reported as new.
        case ("age", 1) where arguments[0].type == .bigint && self.system.readsTables:
            return .literal(.int64(0), .integer)
        case ("pg_tablespace_location", 1): return try self.computed(name, arguments, .text) { _ in .text("") }
        case ("pg_encoding_to_char", 1):
            return try self.computed(name, self.coerced(arguments, to: .bigint), .text) {
                .text($0[0] == .int64(6) ? "UTF8" : "")
            }
        case ("pg_char_to_encoding", 1):
            return try self.computed(name, self.coerced(arguments, to: .text), .integer) {
                .int64(["utf8", "utf-8"].contains($0[0].asText.lowercased()) ? 6 : -1)
            }
        case ("pg_size_pretty", 1):
            return try self.computed(name, self.coerced(arguments, to: .bigint), .text) { values in
                let bytes = Int128(values[0].asInteger)
                let sizes: [Int128] = (0..<6).map { (unit: Int) in (((abs(bytes) * 2) >> (10 * unit)) + 1) / 2 }
                let unit = sizes.firstIndex { $0 < 10_240 } ?? 5
                return .text("\(sizes[unit] * bytes.signum()) \(["bytes", "kB", "MB", "GB", "TB", "PB"][unit])")
            }
        case ("parse_ident", 1):
            return try self.computed(name, self.coerced(arguments, to: .text), .list(.text)) {
                values throws(QueryError) in
                guard let parts = SQLParser.identifiers(in: values[0].asText) else {
                    let message = "'\(values[0].asText.prefix(200))' is not a valid identifier"
                    throw QueryError("invalid-argument", message, help: "put special characters in double quotes")
                }
                return .list(parts.map(Scalar.text), .text)
            }
        default: return nil
        }
    }
}

extension Expression {
    var cancelsClients: Bool {
        self.contains { part in
            guard case .external(let function) = part.kind else { return false }
            return function.name == "pg_cancel_backend" || function.name == "pg_terminate_backend"
        }
    }
}
