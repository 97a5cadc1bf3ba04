import CoreTypes

/// The timer that limits how long a suspected member has to refute the suspicion.
///
/// The timeout shrinks as other members confirm the suspicion.
///
/// Source: Lifeguard, §IV-B (LHA-Suspicion).
struct Suspicion: Hashable, Sendable {
    let startedAt: Int64
    let minimum: Int64
    let maximum: Int64

    /// The number of confirmations that reduces the timeout to its minimum.
    let expectedCount: Int

    /// The members that have independently confirmed the suspicion.
    private(set) var confirmers: Set<NodeID>
    private let accuser: NodeID

    init(by accuser: NodeID, at now: Int64, memberCount: Int, configuration: GossipConfiguration) {
        self.startedAt = now
        self.accuser = accuser
        self.confirmers = []
        self.minimum = Self.duration(memberCount, configuration)
        self.maximum = self.minimum * configuration.suspicionFactorMaximum
        // Neither the suspected member nor this member can confirm the suspicion.
        self.expectedCount = max(0, min(Int(configuration.suspicionMultiplier) - 2, memberCount - 2))
    }

    private static func duration(_ memberCount: Int, _ configuration: GossipConfiguration) -> Int64 {
        let scale = max(1, Logarithm.ofTen(memberCount + 1))
        return Int64(Double(configuration.suspicionMultiplier * configuration.probeInterval) * scale)
    }

    /// Records a confirmation of the suspicion.
    ///
    /// Returns false if it was ignored because it is a duplicate or there are already enough.
    @discardableResult
    mutating func confirm(_ member: NodeID) -> Bool {
        guard member != self.accuser, self.confirmers.count < self.expectedCount else { return false }
        return self.confirmers.insert(member).inserted
    }

    var deadline: Int64 {
        guard self.expectedCount > 0 else { return self.startedAt + self.minimum }
        let share = Logarithm.ofTen(self.confirmers.count + 1) / Logarithm.ofTen(self.expectedCount + 1)
        let shortened = Double(self.maximum) - share * Double(self.maximum - self.minimum)
        return self.startedAt + max(self.minimum, Int64(shortened))
    }
}
