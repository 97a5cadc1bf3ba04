internal import ConnectorKit
internal import Platform

/// A delivery that recovers from being fenced by the delayed request of an earlier run.
///
/// A sink cannot distinguish that request from a successor. A superseded run ends within its lease, however, so a run
/// that outlasts the lease still owns the job.
///
/// Source: docs/decisions/0191-workers-tolerate-wrong-clocks-and-late-messages.md
final class ReclaimingDelivery: CapableDelivery {
    private let base: any StreamDelivery
    private var fencedUntil: Duration?

    private init(_ base: any StreamDelivery) { self.base = base }

    /// Returns the delivery itself unless it can recover in this process.
    static func wrapping(_ base: any StreamDelivery) -> any StreamDelivery {
        FailureTimeouts.isLeased && base.capabilities.reclaim != nil ? ReclaimingDelivery(base) : base
    }

    var deliveryCapabilities: DeliveryCapabilities { self.base.capabilities }

    func open() throws(ConnectorError) -> Int64? { try self.attempt(self.base.open) }
    func renew() throws(ConnectorError) { try self.attempt(self.base.renew) }
    func interrupt() { self.base.interrupt() }
    func close() { self.base.close() }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        try self.attempt { () throws(ConnectorError) in
            try self.base.deliver(checkpoint: checkpoint, recorded: recorded, records: records)
        }
    }

    private func attempt<Value>(_ body: () throws(ConnectorError) -> Value) throws(ConnectorError) -> Value {
        let clock = SystemMonotonicClock()
        if self.fencedUntil.map({ clock.now >= $0 }) ?? true {
            do { return try body() } catch {
                guard self.base.capabilities.reclaim?() == true else { throw error }
                // A worker checks its lease only at intervals.
                self.fencedUntil = clock.now + FailureTimeouts.workerLease * 3 / 2
            }
        }
        throw ConnectorError(
            .external,
            retry: .after(.seconds(1)),
            "the writer was fenced, for example by a delayed request of an earlier run, and resumes unless this run "
                + "has been superseded"
        )
    }
}
