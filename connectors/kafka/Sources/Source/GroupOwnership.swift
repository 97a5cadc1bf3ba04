internal import Dispatch
internal import Synchronization

/// The check that a source's consumer group does not belong to another application.
///
/// Brokers refuse Weir's offsets while the group has members, but accept them as soon as that application stops.
///
/// Isolation: any thread.
final class GroupOwnership: Sendable {
    /// How long after the first request to publish offsets the readers wait for the check.
    private static let timeout = DispatchTimeInterval.seconds(3)

    private let state = Mutex<(isOwn: Bool?, deadline: DispatchTime?)>((nil, nil))
    private let checked = DispatchSemaphore(value: 0)

    /// Asks the brokers about the group, unless that has been done.
    func check(_ configuration: KafkaConfiguration, _ directory: borrowing TopicDirectory) {
        guard let group = configuration.group, self.state.withLock({ $0.isOwn == nil }) else { return }
        let isOwn = !directory.hasSubscribers(group: group)
        self.state.withLock { $0.isOwn = isOwn }
        self.checked.signal()
    }

    /// Returns whether offsets may be published, which is not the case before the check.
    func allowsPublishing(_ configuration: KafkaConfiguration) -> Bool {
        guard !configuration.isReadOnly else { return false }
        let deadline = self.state.withLock { state in
            state.deadline = state.deadline ?? .now() + Self.timeout
            return state.isOwn == nil ? state.deadline : nil
        }
        if let deadline, self.checked.wait(timeout: deadline) == .success { self.checked.signal() }
        let isOwn = self.state.withLock { $0.isOwn }
        guard isOwn == false, let group = configuration.group else { return isOwn ?? false }
        configuration.warnings.report(
            unpublished: group,
            "another application's consumers have joined it, and would skip or repeat records; choose another group, or "
                + "delete this one if that application is no longer used, and restart the job"
        )
        return false
    }
}
