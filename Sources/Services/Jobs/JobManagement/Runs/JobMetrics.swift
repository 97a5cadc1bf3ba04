internal import ClusterService
internal import Counters
internal import JobsCore

/// Prometheus metrics for the jobs that a node manages.
extension NodeMetrics {
    /// Adds the metrics for `jobs` and for the locally managed `runs`.
    mutating func add(_ jobs: [JobCatalog.Job], _ runs: [(id: UInt64, progress: JobProgressReport?)]) {
        let states = Dictionary(grouping: jobs) { "\($0.state)" }.sorted { $0.key < $1.key }
        self.add(
            "jobs",
            "Number of jobs in each state, as known to the leader node.",
            .gauge,
            states.map { (Self.labels([("state", $0.key)]), $0.value.count) }
        )
        self.add(
            "job_restarts_total",
            "Number of restarts of an active job, as known to the leader node.",
            .counter,
            jobs.filter { !$0.state.isTerminal }
                .map { (Self.labels([("job", JobName.text(of: $0.id))]), Int($0.restarts.count)) }
        )
        let streams = runs.flatMap { run in
            (run.progress?.streams ?? []).compactMap { StreamStatus(parsing: $0) }.map { status in
                (labels: Self.labels([("job", JobName.text(of: run.id)), ("stream", status.job)]), status: status)
            }
        }
        for metric in Self.streamCounters {
            let values = streams.compactMap { stream in
                stream.status[keyPath: metric.path].map { (stream.labels, $0) }
            }
            self.add("stream_\(metric.name)", metric.help, metric.kind, values)
        }
        for metric in Self.streamDurations {
            let values = streams.compactMap { stream in
                metric.milliseconds(stream.status).map { (stream.labels, Double($0) / 1_000) }
            }
            self.add("stream_\(metric.name)_seconds", metric.help, .gauge, values)
        }
        let batches = runs.flatMap { run in
            (run.progress?.batches ?? []).sorted { $0.job < $1.job }.flatMap { batch in
                batch.operators.map { known in
                    let names = [("job", JobName.text(of: run.id)), ("mapreduce", batch.job), ("operator", known.name)]
                    return Operator(labels: Self.labels(names), status: known, now: nil)
                }
            }
        }
        let ofStreams = streams.flatMap { stream in
            stream.status.operators.map { known in
                let labels = stream.labels + "," + Self.labels([("operator", known.name)])
                return Operator(labels: labels, status: known, now: stream.status.writtenAt)
            }
        }
        self.add(ofStreams + batches)
        self.add(counts: streams)
    }

    mutating func add(health jobs: [(id: UInt64, health: JobHealth)]) {
        let values = jobs.flatMap { id, health in
            JobHealth.Status.allCases.map { status in
                (
                    Self.labels([("job", JobName.text(of: id)), ("status", status.rawValue)]),
                    status == health.status ? 1 : 0
                )
            }
        }
        self.add("job_health", "1 for the current health status of a job, and 0 for the others.", .gauge, values)
        let warnings = jobs.flatMap { id, health -> [(String, Int)] in
            let groups = Dictionary(grouping: health.warnings) {
                Self.labels([
                    ("job", JobName.text(of: id)), ("kind", $0.kind.rawValue), ("severity", $0.severity.rawValue),
                ])
            }
            return groups.map { ($0.key, $0.value.count) }.sorted { $0.0 < $1.0 }
        }
        self.add("job_warnings", "Number of current warnings of a job, by kind and severity.", .gauge, warnings)
    }

    private mutating func add(counts streams: [(labels: String, status: StreamStatus)]) {
        var values: [(String, Int64)] = []
        for (labels, status) in streams {
            for vertex in status.graph {
                values += RecordCounts.fields.map { name, path in
                    let own = [(vertex.inputs.isEmpty ? "source" : "operator", vertex.name), ("count", name)]
                    return (labels + "," + Self.labels(own), vertex.counts[keyPath: path])
                }
            }
        }
        // These are gauges, because a restart returns them to the values in a checkpoint, not to zero.
        self.add("stream_records", "Record counts of a source or an operator across all restarts.", .gauge, values)
        let counters: [(String, Int64)] = streams.flatMap { labels, status in
            status.counters.sorted { $0.key < $1.key }.map {
                (labels + "," + Self.labels([("counter", $0.key)]), $0.value)
            }
        }
        self.add("stream_counter", "Sum of a counter of the stream's functions across all restarts.", .gauge, counters)
    }

    /// The status of an operator with its labels.
    ///
    /// `now` is the time of the status in milliseconds since 1970, or nil if the job has no event time.
    private typealias Operator = (labels: String, status: OperatorStatus, now: Int64?)

    private mutating func add(_ operators: [Operator]) {
        for metric in Self.operatorCounters {
            self.add(
                "operator_\(metric.name)",
                metric.help,
                metric.kind,
                operators.map { ($0.labels, $0.status[keyPath: metric.path]) }
            )
        }
        let subtasks = operators.flatMap { known in
            (known.status.subtasks ?? []).map { (known.labels + ",subtask=\"\($0.number)\"", $0) }
        }
        for metric in Self.subtaskCounters {
            let values = subtasks.map { ($0.0, $0.1[keyPath: metric.path]) }
            self.add("subtask_\(metric.name)", metric.help, metric.kind, values)
        }
        let lags = operators.compactMap { known -> (String, Double)? in
            guard let now = known.now, let watermark = known.status.watermark else { return nil }
            return (known.labels, Double(now - watermark) / 1_000)
        }
        self.add(
            "operator_watermark_lag_seconds",
            "How far the event time of an operator lags behind the wall clock.",
            .gauge,
            lags
        )
    }

    private typealias OperatorCount = (name: String, path: KeyPath<OperatorStatus, Int64>, kind: Kind, help: String)

    private static var operatorCounters: [OperatorCount] {
        [
            (
                "records_total", \.records, .counter,
                "Records received by an operator since its stream or job was last started."
            ),
            (
                "bytes_total", \.bytes, .counter,
                "Bytes received by an operator since its stream or job was last started."
            ),
            ("busy_percent", \.busyPercent, .gauge, "Percentage of time that the subtasks of an operator were busy."),
            (
                "pressure_percent", \.pressurePercent, .gauge,
                "Percentage of time that the subtasks waited for downstream subtasks or a sink."
            ),
        ]
    }

    private typealias SubtaskCount = (name: String, path: KeyPath<SubtaskStatus, Int64>, kind: Kind, help: String)

    private static var subtaskCounters: [SubtaskCount] {
        [
            (
                "records_total", \.records, .counter,
                "Records received by a subtask. If there are many subtasks, only those with the most records are "
                    + "listed."
            ),
            ("bytes_total", \.bytes, .counter, "Bytes received by a subtask."),
            ("busy_percent", \.busyPercent, .gauge, "Percentage of time that a subtask was busy."),
        ]
    }

    private typealias Count = (name: String, path: KeyPath<StreamStatus, Int64?>, kind: Kind, help: String)

    private static var streamCounters: [Count] {
        let common: [Count] = [
            ("input_records_total", \.inputRecords, .counter, "Records read since the stream was last started."),
            ("output_records_total", \.outputRecords, .counter, "Results written since the stream was last started."),
            ("late_records_total", \.lateRecords, .counter, "Records that arrived after their windows had closed."),
            ("rejected_records_total", \.rejectedRecords, .counter, "Records that could not be read or processed."),
            (
                "lag_records", \.lagRecords, .gauge,
                "Records that are available at the source but have not been read yet."
            ),
            (
                "source_pressure_percent", \.sourcePressure, .gauge,
                "Percentage of time that the source was blocked by backpressure from window operators."
            ),
            (
                "window_pressure_percent", \.windowPressure, .gauge,
                "Percentage of time that window operators were blocked by backpressure from a sink."
            ),
            ("retained_log_bytes", \.retainedLogBytes, .gauge, "Size of the log that source databases retain."),
            ("checkpoint_bytes", \.checkpointBytes, .gauge, "Bytes that the newest checkpoint has added to the disk."),
        ]
        return common
            + QueryCounter.allCases.map { counter -> Count in
                (
                    counter.row.name.replacing("-", with: "_") + "_total", \.queryCounts[counter], .counter,
                    counter.row.help
                )
            }
    }

    private typealias Time = (name: String, help: String, milliseconds: (StreamStatus) -> Int64?)

    private static var streamDurations: [Time] {
        [
            ("watermark_lag", "How far event time lags behind the wall clock.", self.watermarkLag),
            ("checkpoint_age", "Time since the newest checkpoint.", { $0.checkpointAge }),
            ("checkpoint_duration", "How long the newest checkpoint took.", { $0.checkpointMilliseconds }),
            ("recovery", "Time from the last start of the stream to its first record.", { $0.recoveryMilliseconds }),
        ]
    }

    private static func watermarkLag(_ status: StreamStatus) -> Int64? {
        guard let now = status.writtenAt, let watermark = status.watermark else { return nil }
        return now - watermark
    }
}

extension NodeMetrics {
    mutating func add(_ memory: NodeMemory) {
        let holders = memory.holders.map { (labels: Self.labels([("holder", $0.name)]), holder: $0) }
        self.add("memory_budget_bytes", "The memory budget of this node.", .gauge, [("", memory.budgetBytes)])
        self.add(
            "memory_used_bytes",
            "The memory of the node's own process, its SQL process, and the workers of each job.",
            .gauge,
            holders.map { ($0.labels, $0.holder.usedBytes) }
        )
        self.add(
            "memory_share_bytes",
            "The memory that this node grants to the workers of a job.",
            .gauge,
            holders.compactMap { labels, holder in holder.shareBytes.map { (labels, $0) } }
        )
    }
}
