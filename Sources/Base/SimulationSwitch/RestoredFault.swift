/// A corrected fault that `make mutants` restores, to measure whether the simulation would have found it.
///
/// The raw value is the commit that corrected the fault. No fault is active outside a simulation.
package enum RestoredFault: String, CaseIterable, Sendable {
    case workerLostDuringStart = "84606393"
    case outageCountsAsFailure = "9fedbc9e"
    case reportSkippedAfterInput = "9332ed39"
    case seenFieldsForgotten = "ea276849"
    case lossesForgottenOnCancel = "279abd0b"
    case memoryOfferedTwice = "29ec4daf"
    case restartWithoutReason = "12e3bc1a"
    case pendingOutputDropped = "dd0b9efc"
    case removedSinkLosesOutput = "c4563d51"
    case rebuildLosesHistory = "3378ee84"
    case slotOutlivesSecret = "41b695cb"
    case halfVisibleTransaction = "e879962b"

    package var isActive: Bool { SimulationSwitch.simulator?.restoredFault == self }
}
