internal import Columns
internal import Expressions

/// The settings of a connection, whose changes are transactional.
struct ConnectionSettings {
    /// The settings that have been assigned, by their displayed names.
    struct Values {
        fileprivate var current: [String: String] = [:]

        /// The values without the effects of `SET LOCAL`.
        fileprivate var lasting: [String: String] = [:]
    }

    private(set) var values = Values()
    private(set) var encoder = ColumnEncoder()

    /// The time limits in milliseconds of a statement, an idle session and an idle transaction.
    private(set) var timeouts = (statement: 0, session: 0, transaction: 0)

    /// The value of every setting.
    private(set) var all = SettingDefinition.standards

    /// The warnings that the client has not received yet.
    var warnings: [String] = []

    /// Whether the transaction has run a query or has set a savepoint.
    var isIsolationFixed = false

    /// The defaults at the start of the transaction, which later changes of them do not affect.
    private var inherited: (isolation: String?, readOnly: String?)?
    private let backend: any ConnectionBackend

    /// The values that `RESET` restores, which include the startup parameters.
    private var defaults = SettingDefinition.standards

    /// The values at the start of the transaction, if it has changed any.
    private var committed: [String: String]?
    private var reported: [String: String] = [:]
    private var needsReport = true
    private let logsInWithDialect: Bool

    init(_ backend: any ConnectionBackend, login: LoginExchange, isSuperuser: Bool) throws(QueryError) {
        (self.backend, self.logsInWithDialect) = (backend, login.parameters.contains { $0.0.lowercased() == "dialect" })
        self.defaults["session_authorization"] = login.user
        self.defaults["is_superuser"] = isSuperuser ? "on" : "off"
        try backend.set("dialect", to: "postgres")
        for (name, value) in login.parameters {
            if name != "database" {
                let (name, value) = try self.check(name, value)
                self.defaults[name] = value
                self.all[name] = value
            } else if value != "weir", !value.isEmpty {
                throw .fatal(
                    .unknownDatabase,
                    "database \"\(value)\" does not exist",
                    help: "the only database is weir"
                )
            }
        }
        self.update()
    }

    subscript(name: String) -> String? { self.all[name] }

    /// Whether the client has set the dialect, at its login or later.
    var hasChosenDialect: Bool { self.logsInWithDialect || self.values.current["dialect"] != nil }

    /// Changes a setting, or resets it if `value` is nil.
    mutating func set(_ name: String, to value: String?, isLocal: Bool) throws(QueryError) {
        let (name, value) = try self.check(name, value)
        guard self.all[name] != nil || self.values.current.count < ProtocolLimits.changedSettings else {
            throw .tooMany("changed settings", ProtocolLimits.changedSettings, help: "use RESET ALL")
        }
        if self.isIsolationFixed, name == "transaction_isolation", value != self.all[name] {
            let message = "the isolation level cannot change after a transaction's first query or savepoint"
            throw QueryError(state: .activeTransaction, message, help: "set it with BEGIN ISOLATION LEVEL")
        }
        if isLocal, value == self.all[name] { return }
        self.all[name] = value
        var values = self.values
        values.current[name] = value
        if !isLocal, !name.hasPrefix("transaction_") { values.lasting[name] = value }
        self.restore(values)
    }

    /// Returns the displayed name and value, which the query engine has applied if the setting is one of its own.
    private mutating func check(_ name: String, _ value: String?) throws(QueryError) -> (name: String, value: String) {
        guard max(name.utf8.count, value?.utf8.count ?? 0) <= ProtocolLimits.settingBytes else {
            throw QueryError(state: .limitExceeded, "a setting is longer than \(ProtocolLimits.settingBytes) bytes")
        }
        let setting = try SettingDefinition(named: name)
        let value = try setting.canonical(value ?? self.defaults[setting.name] ?? "", current: self.all[setting.name])
        if value != self.all[setting.name], let warning = setting.warning(about: value) {
            self.warnings.append(warning)
        }
        guard setting.isAppliedByEngine, value != self.all[setting.name] else { return (setting.name, value) }
        do { try self.backend.set(setting.name.lowercased(), to: value) } catch {
            throw QueryError(state: .invalidValue, error.message, help: error.help)
        }
        return (setting.name, setting.name == "TimeZone" ? self.backend.time.displayName : value)
    }

    mutating func restore(_ values: Values) {
        let previous = self.values.current
        self.committed = self.committed ?? previous
        self.values = values
        if values.current != previous { self.update() }
    }

    /// Resets all settings except the modes of the current transaction.
    mutating func resetAll() {
        self.restore(
            Values(
                current: self.values.current.filter {
                    $0.key == "transaction_isolation" || $0.key == "transaction_read_only"
                }
            )
        )
    }

    private var defaultModes: (isolation: String?, readOnly: String?) {
        (self.all["default_transaction_isolation"], self.all["default_transaction_read_only"])
    }

    mutating func beginTransaction() { self.inherited = self.inherited ?? self.defaultModes }

    mutating func endTransaction(commits: Bool) {
        let inherited = self.inherited.take()
        self.isIsolationFixed = false
        guard let committed = self.committed else { return }
        let kept = commits ? self.values.lasting : committed
        self.restore(Values(current: kept, lasting: kept))
        self.committed = nil
        if let inherited, inherited != self.defaultModes { self.update() }
    }

    private mutating func update() {
        var all = self.defaults.merging(self.values.current) { $1 }
        all["transaction_read_only"] =
            self.values.current["transaction_read_only"] ?? self.inherited?.readOnly
            ?? all["default_transaction_read_only"]
        all["transaction_isolation"] =
            self.values.current["transaction_isolation"] ?? self.inherited?.isolation
            ?? all["default_transaction_isolation"]
        for name in SettingDefinition.engineNames where all[name] != self.all[name] {
            // The engine has accepted this value before.
            try? self.backend.set(name.lowercased(), to: all[name] ?? "")
        }
        func time(_ name: String) -> Int { all[name + "_timeout"].flatMap(SettingDefinition.milliseconds) ?? 0 }
        self.timeouts = (time("statement"), time("idle_session"), time("idle_in_transaction_session"))
        self.encoder = ColumnEncoder(time: self.backend.time, usesISOIntervals: all["IntervalStyle"] == "iso_8601")
        (self.all, self.needsReport) = (all, true)
        self.backend.publish(all)
    }

    mutating func reportChanges(to output: inout TextWriter) {
        guard self.needsReport else { return }
        for setting in SettingDefinition.reported where self.all[setting.name] != self.reported[setting.name] {
            output.message("S") { body in
                body.append(field: setting.name)
                body.append(field: self.all[setting.name] ?? "")
            }
        }
        (self.reported, self.needsReport) = (self.all, false)
    }
}
