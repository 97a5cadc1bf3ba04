import CoreTypes
import Testing

@testable import JobsCore

@Suite struct RecoveryTests {
    private func decide(
        _ sink: DeliveryRecovery.Sink,
        recorded: Int64?,
        _ consent: DeliveryRecovery.Consent = .init()
    ) -> DeliveryRecovery {
        DeliveryRecovery(checkpoint: 3, hasOutput: true, sink, recorded: recorded, consent)
    }

    @Test func `a checkpoint older than the delivered output is refused`() {
        #expect(self.decide(.marked(4), recorded: 3) == .refuse(.duplicates(checkpoint: 4)))
        #expect(self.decide(.marked(nil), recorded: 2) == .refuse(.markerMissing(checkpoint: 2)))
        #expect(self.decide(.marked(nil), recorded: 2, .init(duplicates: true)) == .redeliver)
    }

    @Test func `the pending output of a removed sink is never dropped silently`() {
        let sink = DeliveryRecovery.Sink.removed(name: "o", isRecordReliable: true)

        #expect(self.decide(sink, recorded: 3) == .nothing)
        #expect(self.decide(sink, recorded: 2) == .refuse(.pendingOutput(sink: "o")))
        #expect(self.decide(sink, recorded: 2, .init(loss: true)) == .abandon)
        #expect(self.decide(.removed(name: "o", isRecordReliable: false), recorded: 2) == .abandon)
    }

    @Test func `a finished batch job runs again only after new input`() {
        var (entry, input) = (BatchLedger.Entry(outputID: "a"), UpstreamInput())
        #expect(BatchRepetition(of: entry, after: input) == .attempt)
        entry.counts = []
        #expect(BatchRepetition(of: entry, after: input) == .skip(entry))
        input.isNew = true
        #expect(BatchRepetition(of: entry, after: input) == .runForNewInput)
    }

    @Test(arguments: [JobFault.other, nil])
    func `the catalog classifies a restart by its text only if it has no recorded cause`(fault: JobFault?) {
        let node = ReplicaID(node: 1, incarnation: 1)
        var restart = JobRestart(.failure, because: "its program failed: the topic was recreated", on: node, at: 0)
        restart.recordedFault = fault
        var restarts = JobRestarts()
        if case .restart(_, _, let sent)? = JobCommand(JobCommand.restart(1, epoch: 1, restart).encoded) {
            restarts.add(sent)
        }

        #expect(JobRestarts(restarts.text(of: 1), of: 1)?.reasons.map(\.fault) == [fault ?? .lostInput])
    }
}
