internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import WorkerService

extension StreamProgramRun {
    /// The state that only the run's thread accesses.
    struct RunState {
        let epoch: UInt64
        var supervisor: StreamSupervisor
        var nodes: [ReplicaID] = []

        /// The nodes on which the program may run.
        var places: [ReplicaID] = []
        var locality: StreamLocality
        var avoided: [ReplicaID: NodeFault] = [:]
        var worker: (any LaunchedWorker)?
        var listener: ProgramListener?
        var aliveAt: Int64 = 0
        var isOver = false
        var ending: RunEnding?
        var spans: StreamRunSpans
        var trial: ReplacementTrial?

        /// The incarnation number of the latest worker.
        ///
        /// `sent` lists the requests that were sent to the worker, and is nil until the worker has connected.
        var workerNumber = 0
        var sent: [StreamRequest]?
        var sentToken: Int64 = 0

        /// The places of each stream's shares, as the worker knows them.
        var placements: [String: StreamCheckpoint] = [:]
    }
}
