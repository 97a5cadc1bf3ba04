/// The signatures of the state that a checkpoint has or that a program expects, by operator ID.
package struct StateSignatures: Sendable {
    package let shapes: [String: String]

    /// The windows that can gain or lose an aggregate.
    package var aggregates: [String: AggregateShape]

    package init(_ shapes: [String: String], aggregates: [String: AggregateShape] = [:]) {
        (self.shapes, self.aggregates) = (shapes, aggregates)
    }

    /// Returns the windows that differ in nothing but their aggregates.
    package func changes(to program: StateSignatures) -> [String: AggregateChange] {
        self.aggregates.reduce(into: [:]) { changes, stored in
            // The names also show the constants and captured values that the shapes omit.
            let names: [String]? = program.aggregates[stored.key]?.aggregates.map(\.name)
            guard self.shapes[stored.key] != program.shapes[stored.key] || stored.value.aggregates.map(\.name) != names
            else { return }
            changes[stored.key] = program.aggregates[stored.key].flatMap { AggregateChange(from: stored.value, to: $0) }
        }
    }

    /// Returns the signatures that the state has after its aggregates have been converted.
    package func shapes(convertedFor program: StateSignatures) -> [String: String] {
        self.changes(to: program).keys.reduce(into: self.shapes) { $0[$1] = program.shapes[$1] }
    }

    /// Returns an addition to the refusal of a program if a later aggregate may be its cause, and otherwise nothing.
    package func refusalHint(for program: StateSignatures) -> String {
        let converted: [String: String] = self.shapes(convertedFor: program)
        let isCause: Bool = self.aggregates.contains { id, stored in
            guard converted[id] != program.shapes[id] else { return false }
            guard let window = program.aggregates[id] else {
                return program.aggregates.contains { $0.value.feedsAggregate && self.shapes[$0.key] == nil }
            }
            return window.feedsAggregate && window.frame == stored.frame
        }
        return isCause
            ? " (a window cannot gain an aggregate if it has a DISTINCT call or feeds another aggregate, a join or a ranking)"
            : ""
    }
}

extension AggregateChange {
    /// The maximum number of gained or lost aggregates that a description names.
    private static let nameLimit: Int = 5

    /// The effect of the change, as the predicate of a sentence about the window, or nil if it has none.
    package var effect: String? {
        guard !self.followsWindow else { return nil }
        func list(_ names: [String]) -> String {
            names.prefix(Self.nameLimit).joined(separator: " and ")
                + (names.count > Self.nameLimit ? " and \(names.count - Self.nameLimit) more" : "")
        }
        let verb: String = self.gained.count == 1 ? "is" : "are"
        let parts: [String?] = [
            self.lost.isEmpty ? nil : "loses \(list(self.lost))",
            self.gained.isEmpty
                ? nil : "gains \(list(self.gained)), which \(verb) null in windows that are already open",
        ]
        return parts == [nil, nil]
            ? "keeps its aggregates in another order" : parts.compactMap(\.self).joined(separator: ", and ")
    }
}
