import ConnectorCatalog
import ConnectorKit
import Platform

/// The connector settings that come from the command line or the environment.
enum ConnectorDefaults {
    /// The environment variables and the settings that they provide.
    ///
    /// `-D` takes precedence over them.
    private static let variables = [
        ("WEIR_KAFKA_BROKERS", "kafka.brokers"),
        ("WEIR_KAFKA_SECURITY_PROTOCOL", "kafka.security.protocol"),
        ("WEIR_KAFKA_SASL_MECHANISM", "kafka.sasl.mechanism"),
        ("WEIR_KAFKA_SASL_USERNAME", "kafka.sasl.username"),
        ("WEIR_KAFKA_SASL_PASSWORD", "kafka.sasl.password"),
        ("WEIR_KAFKA_SSL_CA_LOCATION", "kafka.ssl.ca.location"),
    ]

    /// The prefixes of the settings whose names are checked when they are used.
    private static let prefixes = ["fsspec.", "iceberg.", "kafka.", "s3.", "secret.", "weir."]
    private static let names = [
        "postgres.password", "postgres.url", "postgres.user", "registry.password", "registry.user",
        "files.allow-partial", "files.assume-moved",
    ]

    /// Returns an error message for each name that is not a setting of a connector.
    static func problems(with given: [String]) -> [String] {
        given.filter { !self.names.contains($0) && !self.prefixes.contains(where: $0.hasPrefix) }.map { name in
            let rest = String(name.drop { $0 != "." }.dropFirst())
            let nearest = NearestName.of(name, among: self.names + self.prefixes.map { $0 + rest })
            let help = nearest.map { "did you mean '\($0)'?" } ?? "remove it"
            return "cannot use -D \(name)=…: no connector has such a setting; \(help)"
        }
    }

    /// Prints an error for each name that is not a setting of a connector, and returns whether there is none.
    static func accepts(_ given: [String], _ console: Console) -> Bool {
        let problems = self.problems(with: given)
        for problem in problems { console.note("error: \(problem)") }
        return problems.isEmpty
    }

    /// Prints a warning if a submitted program may rely on this process's brokers, which the nodes do not receive.
    static func warn(ofUnsubmitted source: [UInt8], parameters: [String: String], _ console: Console) {
        let text = String(decoding: source, as: UTF8.self).lowercased()
        guard let brokers = ProcessEnvironment.value("WEIR_KAFKA_BROKERS"),
            ["(kafka-", "kafka'"].contains(where: { text.contains($0) }),
            !["brokers", "bootstrap.servers"].contains(where: { text.contains($0) || parameters["kafka.\($0)"] != nil })
        else { return }
        console.note(
            "warning: WEIR_KAFKA_BROKERS is not submitted, because the nodes use their own environment; to use these "
                + "brokers, add -D kafka.brokers=\(brokers)"
        )
    }

    /// Returns the settings from the environment and from the `-D` parameters whose names contain a dot.
    static func values(_ parameters: [String: String]) -> [String: String] {
        var values: [String: String] = [:]
        for (variable, name) in self.variables {
            if let value = ProcessEnvironment.value(variable) { values[name] = value }
        }
        let password = "kafka.sasl.password"
        let owners = values[password] != nil && parameters[password] == nil ? values["kafka.brokers"] ?? "" : nil
        for (name, value) in parameters where name.contains(".") { values[name] = value }
        values[ConnectorCatalog.passwordBrokersSetting] = owners
        return values
    }
}
