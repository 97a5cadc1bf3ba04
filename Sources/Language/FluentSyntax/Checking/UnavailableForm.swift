/// Names of the language that this build doesn't have yet: they read, and are refused by name.
enum UnavailableForm {
    static func contains(_ name: String) -> Bool {
        self.names.contains(name)
    }

    /// What does the same, exactly.
    static func advice(on name: String) -> String? {
        switch name {
        case "distributed-counter", "increment!", "decrement!", "get-value":
            "(update! m key inc) counts in a distributed-map, and get reads the count"
        case "distributed-set", "add!": "keep the elements as keys of a distributed-map: (put! m element true)"
        case "delete!": "write (remove! m key)"
        case "lock!", "unlock!": "write (with-lock lock body…)"
        default: nil
        }
    }

    private static let names: Set<String> = [
        // Actors, beside those of `ActorForms`.
        "define-actor", "stop-actor", "register-actor", "migrate-actor", "sender",
        // Replicated data.
        "distributed-set", "distributed-counter", "delete!", "peek!", "increment!", "decrement!", "add!", "get-value",
        "lock!", "unlock!",
        "discover-services",
    ]
}
