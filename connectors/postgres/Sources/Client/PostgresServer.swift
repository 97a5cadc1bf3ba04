internal import Columns
internal import ConnectorKit
internal import PathCalls
internal import Platform

/// The address and the credentials of a database.
struct PostgresServer: Hashable, Sendable {
    private static let example = "postgresql://user@host:5432/database"

    static let options = [
        OptionDeclaration("url", .text("a URL such as \(Self.example)")),
        OptionDeclaration("user", .text("the name of a role")),
        OptionDeclaration("password", .text("a password")),
    ]

    static let urlNeed = SettingNeed(
        "url",
        defaults: ["postgres.url"],
        predicate: "needs the URL of a database",
        help: "set the option url, or pass -D postgres.url=\(Self.example)"
    )

    /// The default parameters, with which the kernel detects a dead server within half a minute.
    private static let standard = [
        "fallback_application_name": "weir", "keepalives_idle": "10", "keepalives_interval": "5",
        "keepalives_count": "4",
    ]

    private static let fileParameters = ["passfile", "sslcert", "sslkey", "sslrootcert", "sslcrl"]

    /// The other parameters that a node accepts, none of which selects a file, an address or a credential of the node.
    private static let plainParameters = [
        "host", "port", "dbname", "user", "password", "options", "application_name", "connect_timeout", "keepalives",
        "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout", "sslmode", "sslpassword",
        "sslsni", "sslnegotiation", "ssl_min_protocol_version", "ssl_max_protocol_version", "channel_binding",
        "target_session_attrs", "require_auth", "client_encoding",
    ]

    /// The parameters that keep libpq from using the credentials of the node's own account.
    private static let withoutAccount = [
        "password": "", "passfile": "/dev/null/none", "sslcert": "/dev/null/none", "sslkey": "/dev/null/none",
        "gssencmode": "disable",
    ]

    private let parameters: [String: String]
    private let context: ConnectorContext

    /// Whether a standby counts as unavailable, because an address can lead to one during a switchover.
    let needsPrimary: Bool

    init(_ call: ConnectorSettings, _ context: ConnectorContext, needsPrimary: Bool = false) throws(PostgresError) {
        self.needsPrimary = needsPrimary
        guard let text = call.text("url") ?? context.defaults["postgres.url"] else {
            throw PostgresError("the connector \(Self.urlNeed.predicate)", help: Self.urlNeed.help)
        }
        let url = text.trimmingPrefix("jdbc:")
        let invalid = PostgresError(
            "the URL is malformed or has an unknown parameter",
            help: "write it as \(Self.example)?sslmode=require, and percent-encode special characters"
        )
        guard var parameters = try ClientLibrary.load().parameters(of: String(url)) else { throw invalid }
        for name in ["user", "password"] {
            parameters[name] = call.text(name) ?? parameters[name] ?? context.defaults["postgres.\(name)"]
        }
        self.parameters = parameters
        self.context = context
        // An unescaped @ or / moves a part of the password into a parameter that messages show.
        let isMisplaced = ["host", "dbname"].compactMap { parameters[$0] }.contains {
            $0.contains("@") && url.contains($0)
        }
        let ports = self.list("port")
        guard !isMisplaced, ports.allSatisfy({ $0.isEmpty || UInt16($0) != nil }),
            ports.count == 1 || ports.count == self.list("host").count,
            !parameters.values.contains(where: { $0.utf8.contains(0) })
        else { throw invalid }
        try self.checkParameters()
    }

    /// The time that one host has to accept a login.
    var connectTimeout: Duration {
        .seconds(self.parameters["connect_timeout"].flatMap { Int32($0) }.flatMap { $0 > 0 ? $0 : nil } ?? 10)
    }

    private func list(_ name: String) -> [String] {
        (self.parameters[name] ?? "").split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    private var hosts: [(name: String, port: UInt16?)] {
        let ports = self.list("port")
        return self.list("host").enumerated().map { ($1, UInt16(ports[min($0, ports.count - 1)])) }
    }

    private func checkParameters() throws(PostgresError) {
        guard self.context.isRestricted else { return }
        for (name, value) in self.parameters.sorted(by: <) where !Self.plainParameters.contains(name) {
            guard Self.fileParameters.contains(name) else {
                throw PostgresError("a node does not accept the parameter \(name)", help: "remove it from the URL")
            }
            // An empty path selects the account's own file, and a colon in sslkey loads an OpenSSL engine.
            guard !value.isEmpty, !value.utf8.contains(UInt8(ascii: ":")), !GuardedPaths.include(value) else {
                throw PostgresError(
                    "programs cannot open the files of their node",
                    help: "set \(name) to the job's own file"
                )
            }
        }
    }

    /// Returns the connection strings to try in turn, which contain the password.
    func connectionStrings(isForReplication: Bool) throws(PostgresError) -> [String] {
        try self.checkParameters()
        var common = self.parameters.merging(Self.standard) { own, _ in own }
        common["client_encoding"] = "UTF8"
        common["replication"] = isForReplication ? "database" : nil
        var targets: [[String: String]] = []
        if self.context.isRestricted {
            common.merge(Self.withoutAccount) { own, _ in own }
            targets = try self.allowedTargets()
        } else if self.hosts.count > 1, common["hostaddr"] == nil {
            // The non-blocking interface of libpq would wait for the first host without a limit.
            targets = self.hosts.map { ["host": $0.name, "port": "\($0.port ?? 5432)"] }
        } else {
            targets = [[:]]
        }
        for target in targets {
            guard let host = target["hostaddr"] ?? common["hostaddr"] ?? target["host"] ?? common["host"] else {
                continue
            }
            ExternalAddresses.note("\(host):\(target["port"] ?? common["port"] ?? "5432")")
        }
        if targets.count > 1, common["target_session_attrs"] == "prefer-standby" {
            // libpq receives one host at a time, so it cannot make its own two passes over them.
            targets = targets.map { $0.merging(["target_session_attrs": "standby"]) { $1 } } + targets
        }
        return targets.map { target in
            common.merging(target) { $1 }.sorted(by: <)
                .map { "\($0)='\($1.escaping("'\\", with: "\\"))'" }.joined(separator: " ")
        }
    }

    private func allowedTargets() throws(PostgresError) -> [[String: String]] {
        var targets: [[String: String]] = []
        for (name, port) in self.hosts {
            do {
                let addresses = try self.context.allowedAddresses(name, port ?? 5432) ?? []
                targets += addresses.map { ["host": name, "hostaddr": $0, "port": "\(port ?? 5432)"] }
            } catch {
                guard error.retry != .never else { throw PostgresError(error.message) }
            }
        }
        return targets
    }

    static func == (first: Self, second: Self) -> Bool { first.parameters == second.parameters }
    func hash(into hasher: inout Hasher) { hasher.combine(self.parameters) }
}

/// Descriptions and reflection that hide the password.
extension PostgresServer: CustomStringConvertible, CustomReflectable {
    /// The hosts and the database, as in `db:5432/shop`.
    var description: String {
        self.hosts.map { "\($0.name.isEmpty ? "localhost" : $0.name):\($0.port ?? 5432)" }.joined(separator: ",")
            + "/" + (self.parameters["dbname"] ?? self.parameters["user"] ?? "")
    }

    var customMirror: Mirror { Mirror(self, children: []) }
}
