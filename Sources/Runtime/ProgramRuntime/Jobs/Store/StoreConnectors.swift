internal import JobExecution
internal import Columns
internal import ConnectorKit
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import JobsCore
internal import QueryExecution
internal import Synchronization
internal import TableKit
internal import WorkerService

/// A connector resolver that adds maps, queues and actor types to the built-in connectors.
///
/// The jobs service treats them as ordinary connectors, so it does not depend on the store or on actors.
struct StoreConnectors: ListingResolver {
    let base: any ConnectorResolver
    let store: JobStore

    /// The resolver for actor types.
    ///
    /// This and the following properties matter only in the process that coordinates a job.
    var actors: SinkActors?
    var spill: (any SpillStore)?

    var views: ProgramViews?

    /// Whether streams take checkpoints.
    var hasCheckpoints = false

    /// Whether jobs run entirely in this process, so that their paths may name pipes.
    var readsPipes = false

    /// The ID and epoch of the cluster job that evaluates the program, if a later run of that job may repeat its batch
    /// jobs.
    var repeatedJob: (job: UInt64, epoch: UInt64)?

    /// The observer to notify if a connector cannot be created because of an outage.
    var observer: (any RunObserver)?

    init(_ base: any ConnectorResolver, store: JobStore) {
        self.base = base
        self.store = store
    }

    /// The internal connector name for `(changes MAP)`, chosen so that it cannot clash with a connector from another
    /// package.
    fileprivate static let changesName = "(changes)"

    var factories: [any ConnectorFactory] { self.base.listed }

    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        let origin: StoreSource.Origin
        switch call.name {
        case StoreConnector.map.rawValue: throw call.error("use (changes MAP) to read a map in a stream")
        case StoreConnector.queue.rawValue:
            guard call.boolean("failures") != true else {
                throw call.error("failed items arrive out of order, so a stream cannot read them; use dequeue!")
            }
            origin = .queue
        case Self.changesName:
            if let problem = call.text("problem") { throw ConnectorError(.user, retry: .never, problem) }
            do { if let view = try self.views?.input(named: call.storeName) { return view.source } } catch {
                throw ConnectorError(error)
            }
            origin = .changes(limitBytes: Int(call.integer("retain") ?? StoreConnector.retainedBytesDefault))
        default:
            let source = try self.reportingOutage { () throws(ConnectorError) in try self.base.makeSource(call) }
            return self.readsPipes ? source.capabilities.variants.readingPipes?() ?? source : source
        }
        return StoreSource(origin, call, in: self.store, hasCheckpoints: self.hasCheckpoints)
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        guard let target = try self.target(of: call) else {
            return try self.reportingOutage { () throws(ConnectorError) in try self.base.makeSink(call) }
        }
        return StoreBatchSink(target, sharedMarker: self.marker(of: target), spill: self.spill)
    }

    private func marker(of target: SinkTarget) -> (key: DataKey, epoch: UInt64)? {
        guard let id = ConnectorCaller.current?.outputID, let number = self.store.nextBatchSinkNumber(of: id) else {
            return nil
        }
        // The marker of a cluster job is stored with its journal, so it is removed when the job ends.
        let (job, epoch) = self.repeatedJob ?? (0, 0)
        let name = "sink \(number) \(job == 0 ? id : target.summary)"
        return DataKey(ProgramJournal.space(of: job), name.utf8).map { (key: $0, epoch: epoch) }
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        guard let target = try self.target(of: call) else {
            return try self.reportingOutage { () throws(ConnectorError) in try self.base.makeStreamSink(call) }
        }
        return StoreStreamSink(target: target)
    }

    private func reportingOutage<Endpoint>(
        _ make: () throws(ConnectorError) -> Endpoint
    ) throws(ConnectorError) -> Endpoint {
        do { return try make() } catch {
            if error.isOutage { self.observer?.foundOutage(error.message) }
            throw error
        }
    }

    private func target(of call: ConnectorSettings) throws(ConnectorError) -> SinkTarget? {
        let kind: SinkTarget.Kind
        switch call.name {
        case StoreConnector.map.rawValue:
            guard call.text("consistency") ?? "strong" == "strong" else {
                throw ConnectorError(.user, retry: .never, StoreConnector.consistencyProblem("a sink"))
            }
            kind = .map
        case StoreConnector.queue.rawValue: kind = .queue(isOfFailures: call.boolean("failures") == true)
        case StoreConnector.actorType.rawValue: kind = .actors(self.actors)
        case Self.changesName:
            throw ConnectorError(.user, retry: .never, "cannot write to (changes MAP); write to the map itself")
        default: return nil
        }
        return SinkTarget(kind, call, in: self.store)
    }

    /// Returns the lookup table through which a job's functions read the given distributed data structure.
    func table(for call: ConnectorCall) -> TableSource {
        TableSource { [store] limitBytes in MapLookup(call, limitBytes: limitBytes, in: store) }
    }
}

extension ConnectorSettings {
    /// The name of a map, a queue or an actor type.
    var storeName: String { self.texts.first ?? "" }

    /// The `:timeout` of a map or a queue.
    var storeTimeoutMilliseconds: Int64 {
        let span: Constant? =
            self.integer("timeout").map { .integer($0) } ?? self.text("timeout").map { .string(Array($0.utf8)) }
        return span.flatMap { TimeSpan.milliseconds(of: $0) } ?? DataForm.timeoutMilliseconds
    }
}

extension ConnectorCall {
    /// The connector settings of a `(changes MAP)` call, including the map's own settings, or nil for any other call.
    var changesSettings: ConnectorSettings? {
        guard self.name == StoreConnector.changes.rawValue, case .connector(let map)? = self.arguments.first else {
            return nil
        }
        let settings = map.settings(overwriting: false)
        var options = settings.options
        if let size = self.options.first(where: { $0.name == "retain" })?.value {
            let bytes = StoreConnector.retainedBytes(of: size)
            options[bytes == nil ? "problem" : "retain"] =
                bytes.map { .integer($0) } ?? .string(StoreConnector.retainProblem)
        }
        if map.isEventualMap { options["problem"] = .string(StoreConnector.consistencyProblem("a source")) }
        if map.name != StoreConnector.map.rawValue {
            options["problem"] = .string("changes needs a distributed map, found \(map.name)")
        }
        return ConnectorSettings(name: StoreConnectors.changesName, arguments: settings.arguments, options: options)
    }
}

extension JobStore {
    /// Creates the store for a program's jobs.
    ///
    /// It is the store of the cluster that the program has joined or runs on or, if there is none, the program's local
    /// store.
    convenience init(_ storage: ProgramStorage, _ membership: ProgramMembership, _ options: RunOptions) {
        self.init { try membership.data ?? options.jobData ?? storage.open(joined: nil).log }
    }
}

extension ProgramContext {
    /// The built-in connectors, plus the connectors for the program's maps, queues and actors.
    var connectors: StoreConnectors {
        var connectors = StoreConnectors(self.catalog, store: self.jobStore)
        connectors.actors = SinkActors(
            self.actors,
            definedIn: self.program,
            isAlone: self.hasOwnData && self.options.jobData == nil
        )
        connectors.readsPipes = self.options.cluster == nil && self.options.settings.workerCount == nil
        connectors.observer = self.observer
        connectors.views = self.options.viewFeeds.map { ProgramViews(of: self.source, feeds: $0) }
        connectors.spill = self.makeSpillStore()
        connectors.hasCheckpoints = self.options.streaming.stateDirectory != nil
        if case .cluster(let cluster) = self.options.actors {
            connectors.repeatedJob = (cluster.job, cluster.epoch)
        } else {
            connectors.repeatedJob = self.options.clusterJob.map { ($0, 0) }
        }
        return connectors
    }

    /// Returns the parameters for worker processes.
    ///
    /// For child processes, they include the address of this process's store.
    func workerParameters(at range: SourceRange) throws(EvaluationError) -> [String: String] {
        var parameters = self.options.parameters
        guard self.options.cluster == nil, self.keepsData else { return parameters }
        do { parameters[StoreRelay.parameter] = try self.jobStore.relayAddress().text } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
        return parameters
    }
}
