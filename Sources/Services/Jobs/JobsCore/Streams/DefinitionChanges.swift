internal import JobPlan

/// The definitions that compute an operator's state, and that differ between two versions of a program.
package struct DefinitionChanges {
    package typealias Fingerprints = [String: [String: UInt64]]

    package let all: Set<String>

    /// Those after which the operator would combine keys or values of different meanings.
    package let incompatible: Set<String>

    package init(of id: String, from stored: Fingerprints, to program: Fingerprints, hasOtherAggregates: Bool) {
        let owner: String = hasOtherAggregates ? CodeFingerprint.grouping(id) : CodeFingerprint.owner(id)
        let shared = Set((program[owner] ?? [:]).filter { stored[owner]?[$0.key] ?? $0.value != $0.value }.keys)
        // Other aggregates have other dependencies, so only those that both programs have can be compared.
        let (before, now) = hasOtherAggregates ? ([:], [:]) : (stored[id] ?? [:], program[id] ?? [:])
        let dependencies: Set<String> = Set(before.keys).union(now.keys).filter { before[$0] != now[$0] }
        self.all = shared.union(dependencies)
        // The state of `process` belongs to the program, which can tell its own versions apart.
        guard program[CodeFingerprint.owner(id)]?[CodeFingerprint.ownState] == nil else {
            self.incompatible = []
            return
        }
        let selecting: Set<String> = [CodeFingerprint.filters, CodeFingerprint.lookupRows]
        let names = dependencies.subtracting(selecting).union(shared.subtracting(hasOtherAggregates ? selecting : []))
        self.incompatible = Self.edited(among: names, from: stored, to: program)
            .union(names.intersection([CodeFingerprint.lookupKeys]))
    }

    /// Omits what differs between the runs of an unchanged program, such as a value that it reads from the clock.
    private static func edited(among names: Set<String>, from stored: Fingerprints, to now: Fingerprints) -> Set<String>
    {
        let owner: String = CodeFingerprint.owner(CodeFingerprint.program)
        guard let before = stored[owner], let after = now[owner],
            before[CodeFingerprint.text] == after[CodeFingerprint.text]
        else { return names }
        // Without the parameters, the checkpoint is from a compiler whose hashes of the same code may differ.
        guard let parameters = before[CodeFingerprint.parameters] else {
            return names.filter { $0.hasPrefix(CodeFingerprint.parameterPrefix) }
        }
        // A function in Python is not part of the program's text.
        let isSame: Bool = parameters == after[CodeFingerprint.parameters]
        return isSame ? names.filter { $0.hasPrefix(CodeFingerprint.functionPrefix) } : names
    }
}
