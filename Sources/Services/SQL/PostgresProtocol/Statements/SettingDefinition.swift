internal import Columns
internal import Expressions
internal import SQLSyntax

/// A setting that `SET` and `SHOW` know.
struct SettingDefinition: Sendable {
    enum Kind: Hashable {
        case constant
        /// The query engine checks and applies the value.
        case engine
        case text, flag, duration, encoding, dateStyle, isolation
        case integer(ClosedRange<Int>)
        /// Only the default and these other values are supported.
        case choice([String])
    }

    let name: String
    let standard: String
    let kind: Kind

    var isAppliedByEngine: Bool { self.kind == .engine || self.kind == .dateStyle }

    private init(_ name: String, _ standard: String, _ kind: Kind = .constant) {
        (self.name, self.standard, self.kind) = (name, standard, kind)
    }

    /// The settings of whose changes clients are notified.
    static let reported = [
        Self("application_name", "", .text), Self("client_encoding", "UTF8", .encoding),
        Self("DateStyle", "ISO, MDY", .dateStyle), Self("default_transaction_read_only", "off", .flag),
        Self("in_hot_standby", "off"), Self("integer_datetimes", "on"),
        Self("IntervalStyle", "postgres", .choice(["iso_8601"])), Self("is_superuser", "on"),
        Self("server_encoding", "UTF8"), Self("server_version", "14.0"), Self("session_authorization", ""),
        Self("standard_conforming_strings", "on", .choice([])), Self("TimeZone", "UTC", .engine),
    ]

    private static let unreported = [
        Self("dialect", "postgres", .engine), Self("disabled_optimisations", "", .engine),
        Self("allow_skew", "off", .engine),
        Self("allow_stale", "off", .engine), Self("dry_run", "off", .engine), Self("later_definitions", "", .engine),
        Self("adjacent_definitions", "0", .engine),
        Self("mode", "auto", .engine), Self("recursion_limit", "\(SQLLimits.iterations)", .engine),
        Self("search_path", "\"$user\", public", .engine), Self("state_ttl", "0", .engine),
        Self("statement_timeout", "0", .duration), Self("idle_session_timeout", "0", .duration),
        Self("idle_in_transaction_session_timeout", "0", .duration), Self("transaction_read_only", "off", .flag),
        Self("transaction_isolation", "read committed", .isolation),
        Self("default_transaction_isolation", "read committed", .isolation),
        Self("client_min_messages", "notice", .choice(["debug", "debug1", "log", "info", "warning", "error"])),
        Self("bytea_output", "hex", .choice([])), Self("role", "none", .choice([])),
        Self("server_version_num", "140000"), Self("max_identifier_length", "63"), Self("max_index_keys", "32"),
        Self("max_connections", "256"), Self("block_size", "8192"), Self("lc_collate", "C"), Self("lc_ctype", "C"),
        Self("password_encryption", "scram-sha-256"), Self("ssl_renegotiation_limit", "0"),
        // Clients set the remaining ones routinely, but they have no effect.
        Self("extra_float_digits", "1", .integer(-15...3)), Self("lock_timeout", "0", .duration),
        Self("default_table_access_method", "heap", .text), Self("default_tablespace", "", .text),
        Self("lc_messages", "C", .text), Self("lc_monetary", "C", .text), Self("lc_numeric", "C", .text),
        Self("lc_time", "C", .text), Self("work_mem", "4MB", .text), Self("xmloption", "content", .text),
        Self("plan_cache_mode", "auto", .text), Self("synchronous_commit", "on", .text), Self("jit", "off", .flag),
        Self("geqo", "on", .flag), Self("row_security", "on", .flag), Self("synchronize_seqscans", "on", .flag),
        Self("check_function_bodies", "on", .flag), Self("escape_string_warning", "on", .flag),
        Self("transaction_deferrable", "off", .flag), Self("default_transaction_deferrable", "off", .flag),
    ]

    private static let all = Self.reported + Self.unreported
    private static let byKey = Dictionary(uniqueKeysWithValues: Self.all.map { ($0.name.lowercased(), $0) })
    static let standards = Dictionary(uniqueKeysWithValues: Self.all.map { ($0.name, $0.standard) })
    static let engineNames = Self.all.filter(\.isAppliedByEngine).map(\.name)

    private static let flinkNames = ["execution.runtime-mode": "mode", "table.exec.state.ttl": "state_ttl"]
    private static let flinkPrefixes = ["execution.", "table.", "pipeline.", "parallelism."]

    /// The prefixes of names that look like settings of Weir or Flink, but are only stored for the application.
    private static let misleadingPrefixes = [
        "weir.", "fsspec.", "kafka.", "s3.", "iceberg.", "postgres.", "registry.", "secret.", "state.", "sql-client.",
        "restart-strategy.", "taskmanager.", "jobmanager.",
    ]
    private static let units: [(name: String, milliseconds: Int)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1), ("", 1),
    ]

    /// Finds a setting; a name with a dot belongs to the application, as in PostgreSQL.
    init(named name: String) throws(QueryError) {
        let key = name.lowercased()
        if let known = Self.byKey[Self.flinkNames[key] ?? key] {
            self = known
        } else {
            guard key.contains("."), !Self.flinkPrefixes.contains(where: key.hasPrefix) else {
                throw Self.unknown(name)
            }
            self.init(key, "", .text)
        }
    }

    static func unknown(_ name: String) -> QueryError {
        let nearest = Spelling.nearest(to: name, among: self.all.map(\.name))
        let help = nearest.map { "did you mean '\($0)'?" } ?? "SHOW ALL lists the settings"
        return QueryError(state: .unknownSetting, "there is no setting named '\(name)'", help: help)
    }

    /// Checks a value, and returns it as `SHOW` prints it.
    func canonical(_ value: String, current: String?) throws(QueryError) -> String {
        let text = value.lowercased()
        switch self.kind {
        case .text, .engine: return value
        case .constant:
            if value == current { return value }
            throw QueryError(state: .constantSetting, "the setting \(self.name) cannot be changed")
        case .flag: if let flag = Self.flag(text) { return flag ? "on" : "off" }
        case .integer(let range): if let number = Int(text), range.contains(number) { return String(number) }
        case .duration:
            if let time = Self.milliseconds(text), let unit = Self.units.first(where: { time % $0.milliseconds == 0 }) {
                return time == 0 ? "0" : "\(time / unit.milliseconds)\(unit.name)"
            }
        case .encoding: return try Self.encoding(value)
        case .dateStyle:
            let order = try DateOrder(style: current ?? "", current: .monthFirst)
            return "ISO, \(try DateOrder(style: value, current: order).rawValue)"
        case .isolation:
            if text == "read committed" || text == "read uncommitted" { return self.standard }
            if text == "repeatable read" { return text }
            if text == "serializable" {
                throw self.unsupported(value, "use REPEATABLE READ")
            }
        case .choice(let others):
            let word = Self.flag(text) == true ? "on" : text
            if word == self.standard || others.contains(word) { return word }
            throw self.unsupported(value, "use " + ([self.standard] + others).joined(separator: " or "))
        }
        throw QueryError(state: .invalidValue, "'\(value)' is not a valid value of \(self.name)")
    }

    /// Returns a warning if a value is accepted, but does not have the effect that a client would expect.
    func warning(about value: String) -> String? {
        let reason: String
        switch self.name {
        case "lc_monetary", "lc_numeric", "lc_time":
            guard !["", "C", "POSIX", "en_US"].contains(value.prefix { $0 != "." }) else { return nil }
            reason = "numbers and dates are always formatted in English"
        case "extra_float_digits":
            guard (Int(value) ?? 1) < 1 else { return nil }
            reason = "doubles are never rounded"
        default:
            guard self.name.contains(".") else { return nil }
            let nearest = Spelling.nearest(to: self.name, among: Self.flinkNames.keys.sorted() + Self.all.map(\.name))
            guard nearest != nil || Self.misleadingPrefixes.contains(where: self.name.hasPrefix) else { return nil }
            reason =
                "a name with a dot is only stored for the application"
                + (nearest.map { "; did you mean '\($0)'?" } ?? "")
        }
        return "the setting \(self.name) has no effect, because \(reason)"
    }

    private func unsupported(_ value: String, _ help: String) -> QueryError {
        QueryError(state: .unsupported, "\(self.name) = '\(value)' is not supported", help: help)
    }

    static func flag(_ text: String) -> Bool? {
        switch text.lowercased() {
        case "on", "true", "t", "yes", "1": true
        case "off", "false", "f", "no", "0": false
        default: nil
        }
    }

    static func encoding(_ name: String) throws(QueryError) -> String {
        switch name.lowercased().filter({ $0.isLetter || $0.isNumber }) {
        case "utf8", "unicode": return "UTF8"
        // This encoding requests no conversion.
        case "sqlascii": return "SQL_ASCII"
        default: throw QueryError(state: .unsupported, "the encoding '\(name)' is not supported", help: "use UTF8")
        }
    }

    static func milliseconds(_ text: String) -> Int? {
        let digits = text.prefix { $0.isNumber || $0 == "." }
        let name = text.dropFirst(digits.count).filter { $0 != " " }
        guard let number = Double(digits), let unit = self.units.first(where: { $0.name == name }) else { return nil }
        return Int32(exactly: (number * Double(unit.milliseconds)).rounded()).map { Int($0) }
    }
}
