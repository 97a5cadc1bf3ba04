internal import JobPlan
internal import JobsCore
internal import Pieces

/// What a stream stores in its checkpoints, as far as its program shows.
struct StreamOutline {
    let signatures: StateSignatures

    /// What each source reads, by its name.
    let sources: [String: String]
    let fingerprints: [String: [String: UInt64]]
}

/// The effect of a new version of a program on one source, operator or stream.
package struct PlannedChange: Sendable {
    package let name: String
    package let kind: String
    package let outcome: String
    package let reason: String

    init(_ kind: String, _ name: String, _ outcome: String, _ reason: String = "") {
        (self.kind, self.name, self.outcome, self.reason) = (kind, name, outcome, reason)
    }

    /// Compares the streams of two programs, by their names.
    static func changes(from before: [String: StreamOutline], to after: [String: StreamOutline]) -> [PlannedChange] {
        Set(before.keys).union(after.keys).sorted().flatMap { stream -> [PlannedChange] in
            guard let new = after[stream] else {
                return [
                    PlannedChange(
                        "stream",
                        stream,
                        "unknown",
                        "the new program lacks it or defines it only at run time"
                    )
                ]
            }
            let old = before[stream]
            let sources = Set(new.sources.keys).union((old?.sources ?? [:]).keys).sorted().map {
                Self.source("\(stream)/\($0)", from: old?.sources[$0], to: new.sources[$0])
            }
            let ids = Set(new.signatures.shapes.keys).union((old?.signatures.shapes ?? [:]).keys).sorted()
            return sources + ids.map { Self.state($0, of: stream, from: old, to: new) }
        }
    }

    private static func source(_ name: String, from old: String?, to new: String?) -> PlannedChange {
        switch (old, new) {
        case (nil, _): PlannedChange("source", name, "new", "it starts at its configured position")
        case (_, nil): PlannedChange("source", name, "removed", "its positions are dropped")
        case _ where old == new: PlannedChange("source", name, "kept", "it continues at its positions")
        default:
            PlannedChange(
                "source",
                name,
                "changed",
                "the partitions and files that it still reads keep their positions"
            )
        }
    }

    private static func state(
        _ id: String,
        of stream: String,
        from old: StreamOutline?,
        to new: StreamOutline
    ) -> PlannedChange {
        let name = id.hasPrefix(stream + "/") ? id : "\(stream)/\(id)"
        guard let old, let shape = old.signatures.shapes(convertedFor: new.signatures)[id] else {
            return PlannedChange("state", name, "starts empty", old == nil ? "" : "it reflects only later input")
        }
        if let reason = StateChanges.text(from: [id: shape], to: new.signatures.shapes) {
            return PlannedChange("state", name, "refused", reason)
        }
        let change = old.signatures.changes(to: new.signatures)[id]
        let changed = DefinitionChanges(
            of: id,
            from: old.fingerprints,
            to: new.fingerprints,
            hasOtherAggregates: change != nil
        )
        let cause: String? =
            changed.incompatible.isEmpty
            ? change?.filtered.first.map { "a filter reads the new aggregate \($0)" }
            : "\(StateComparison.list(changed.incompatible)) changed"
        if let cause {
            let effect: String = "the new job fails unless this state is empty or --keep-state is given"
            return PlannedChange("state", name, "changed", "\(cause), so \(effect)")
        }
        let names: Set<String> = changed.all
        let doubt = "\(StateComparison.list(names)) changed, which applies only to later records"
        let isSelected: Bool = StateComparison.hasOtherSelection(id, from: old.fingerprints, to: new.fingerprints)
        let selection: String? = isSelected ? "its changed filters or inputs apply only to later records" : nil
        let remarks: [String?] = [change?.effect.map { "it \($0)" }, names.isEmpty ? selection : doubt]
        return PlannedChange("state", name, "kept", remarks.compactMap(\.self).joined(separator: "; "))
    }
}
