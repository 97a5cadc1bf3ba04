internal import ConnectorKit
internal import Engine

/// A check that a stage which can only drop late rows has not dropped one without the program's consent.
struct LateGuard {
    /// Whether no row may be dropped, because the program has chosen neither a watermark nor a policy.
    private let refusesAll: Bool
    private let stageName: String
    /// The number of late rows when the current period of checking started.
    private var accepted: Int?

    init(stageName: String = "", refusesAll: Bool = false) {
        (self.stageName, self.refusesAll, self.accepted) = (stageName, refusesAll, refusesAll ? 0 : nil)
    }

    /// Checks the stage after it has processed an element.
    ///
    /// `isCatchingUp` is whether an idle split has resumed.
    mutating func check(isCatchingUp: Bool, lateCount: () -> Int) throws(EngineError) {
        guard isCatchingUp || self.accepted != nil else { return }
        let count: Int = lateCount()
        guard count == self.accepted ?? count else {
            throw .connector(ConnectorError(.user, retry: .never, self.message))
        }
        self.accepted = isCatchingUp || self.refusesAll ? count : nil
    }

    private var message: String {
        guard self.refusesAll else {
            return
                "rows arrived too late for \(self.stageName), because their partition or file had been considered idle "
                + "after 10 s of silence; set idle_after = 'never' and start from the beginning to include them, or set "
                + "idle_after to a duration to drop such rows"
        }
        return "a record arrived behind the watermark, and \(self.stageName) cannot correct its results; set a longer "
            + ":watermark on the source to wait for such records and drop later ones, or set :on-error 'skip"
    }
}
