/// Names of the language that this build doesn't have yet: they read, and are refused by name.
enum UnavailableForm {
    static func contains(_ name: String) -> Bool {
        self.names.contains(name) || ConnectorName(rawValue: name)?.isAvailable == false
    }

    /// What does the same, exactly.
    static func advice(on name: String) -> String? {
        switch name {
        case "delete!": "write (remove! m key)"
        case "lock!", "unlock!": "write (with-lock lock body…)"
        default: nil
        }
    }

    private static let names: Set<String> = [
        // Actors, beside those of `ActorForms`.
        "define-actor", "stop-actor", "register-actor", "migrate-actor", "sender",
        // Replicated data.
        "delete!", "peek!", "lock!", "unlock!",
        // Fault tolerance.
        "define-health-check", "define-circuit-breaker", "with-circuit-breaker", "remote-call",
        // Services.
        "define-service", "discover-service", "discover-services", "GET", "POST", "PUT", "PATCH", "DELETE",
    ]
}
