package import FluentSyntax

/// The time zones that a program may use.
package struct TimeZoneNames: Sendable {
    /// The zone names that are passed as literals, each with its first use.
    package private(set) var written: [(name: String, range: SourceRange)] = []

    /// Whether any zone name is computed at run time.
    package private(set) var areComputed = false

    /// All strings in the program that could be zone names, sorted.
    ///
    /// A computed name is usually among them.
    package private(set) var candidates: [String] = []

    fileprivate init() {}

    /// Returns whether a string looks like a zone name such as `Europe/Berlin`, `EST5EDT` or `GB`.
    ///
    /// Names that would allow path traversal are rejected.
    package static func isPossible(_ name: String) -> Bool {
        (2...64).contains(name.utf8.count) && name.utf8.first.map { (0x41...0x5A).contains($0) } == true
            && name.utf8.allSatisfy { byte in
                (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20) || "+-/_".utf8.contains(byte)
            }
    }

    fileprivate mutating func visit(_ expression: Expression) {
        switch expression.kind {
        case .builtin(let builtin, let arguments) where builtin.takesZone:
            if arguments.count == builtin.signature.maximumCount, let zone = arguments.last { self.note(zone) }
        case .connector(_, _, let options):
            if let zone = options.first(where: { $0.name == "zone" }) { self.note(zone.value) }
        case .constant(let constant): self.add(constant)
        case .defineJob(let form): for option in form.options { self.visit(option.value) }
        default: break
        }
        expression.forEachChild { self.visit($0) }
    }

    private mutating func note(_ zone: Expression) {
        guard case .string(let text)? = zone.constant else {
            self.areComputed = self.areComputed || zone.constant != .nil
            return
        }
        let name = String(decoding: text, as: UTF8.self)
        if !self.written.contains(where: { $0.name == name }) { self.written.append((name, zone.range)) }
    }

    private mutating func add(_ constant: Constant) {
        switch constant {
        case .string(let text):
            let name = String(decoding: text, as: UTF8.self)
            if Self.isPossible(name) { self.candidates.append(name) }
        case .list(let elements), .set(let elements): for element in elements { self.add(element) }
        case .map(let entries):
            for entry in entries {
                self.add(entry.key)
                self.add(entry.value)
            }
        // A builtin that is passed as a value may be called with any zone name.
        case .builtin(let builtin) where builtin.takesZone: self.areComputed = true
        default: break
        }
    }

    fileprivate mutating func finish() { self.candidates = Set(self.candidates).sorted() }
}

extension Program {
    /// The time zones that the program passes to time builtins and windows, including those in job definitions.
    package var timeZoneNames: TimeZoneNames {
        var names = TimeZoneNames()
        for form in self.forms { names.visit(form) }
        names.finish()
        return names
    }
}
