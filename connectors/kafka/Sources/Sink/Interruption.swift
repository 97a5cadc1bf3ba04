internal import ConnectorKit
internal import Synchronization

/// A cancellation flag that another thread sets to interrupt a delivery.
final class Interruption: Sendable {
    private let isRaisedFlag = Atomic(false)

    var isRaised: Bool { self.isRaisedFlag.load(ordering: .acquiring) }

    func raise() { self.isRaisedFlag.store(true, ordering: .releasing) }

    func check() throws(ConnectorError) {
        guard self.isRaised else { return }
        throw ConnectorError(.external, retry: .never, "the delivery was cancelled because the job has ended")
    }
}
