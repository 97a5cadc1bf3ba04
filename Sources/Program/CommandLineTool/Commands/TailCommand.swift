import APIClient
import ArgumentParser
import CoreTypes
import FluentSyntax
import JobsCore
import Platform
import WireFormat

/// `weir tail JOB [STAGE]`, which prints a sample of a running stream's records.
struct TailCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "tail",
        abstract: "Print a sample of the records of a running stream or view.",
        discussion: """
            Prints each record as a line of JSON when it passes the stage, until the job ends or you press \
            Ctrl-C. Earlier records are not shown. The job never waits for this command, so only some \
            records of a fast stream are sampled, and the filter applies to that sample.

              weir tail clicks
              weir tail clicks read --where page=/home -n 10
              weir tail job-12 window --where 'clicks >= 100'
              weir tail job-12 late
            """
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @Argument(help: "A source, stage or sink as weir why names it, or a part of its name. (default: the outputs)")
    var stage: String?

    @Option(
        name: .customLong("where"),
        help: ArgumentHelp(
            "Print only records that meet a comparison of a field with a value, such as user.city=Oslo. Repeat the "
                + "option to require several.",
            valueName: "condition"
        )
    )
    var conditions: [String] = []

    @Option(help: ArgumentHelp("Print only records that contain this text.", valueName: "text"))
    var grep: String?

    @Option(name: [.customShort("n"), .long], help: ArgumentHelp("Exit after this many records.", valueName: "count"))
    var limit: Int?

    @OptionGroup var options: ServerOptions

    /// What the command has told the user, each of which it says once.
    private enum Remark { case waiting, watching, skipping, filtering, away, paused }

    private static let pauseMilliseconds: Int64 = 100
    private static let retryMilliseconds: Int64 = 1_000

    /// The time without a match after which the command mentions that its filter refuses records.
    private static let matchMilliseconds: Int64 = 5_000

    func validate() throws {
        guard self.limit ?? 1 > 0 else { throw ValidationError("--limit must be at least 1") }
    }

    /// Prefers a running job to one that has ended, and watches only one of its streams if the argument names that.
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {
        let name: String = self.id
        guard JobName.number(of: name) == nil else { return }
        let jobs: [JobDocument] = try self.options.reply(.get, "/v1/jobs", as: [JobDocument].self).0
        let named: [JobDocument] = jobs.filter { !$0.hasEnded }.jobs(named: name)
        guard let job = named.first, named.count == 1 else {
            self.id = try self.options.job(named: name, console)
            return
        }
        self.id = job.id
        let streams: [String] = job.checkpoints?.map(\.stream) ?? []
        if streams.count > 1, streams.contains(name), !job.isProgram(named: name),
            self.stage?.hasPrefix(name + "/") != true
        {
            self.stage = "\(name)/\(self.stage ?? "")"
        }
    }

    private func path(watcher: String?) -> String {
        let parameters: [(String, String?)] =
            [("stage", self.stage), ("grep", self.grep), ("watcher", watcher)] + self.conditions.map { ("where", $0) }
        let query: [String] = parameters.compactMap { name, value in value.map { "\(name)=\(URLText.encoded($0))" } }
        return "/v1/jobs/\(self.id)/records?" + query.joined(separator: "&")
    }

    func perform(_ console: Console) -> CommandStatus {
        var (watcher, restarts, said): (String?, UInt32, Set<Remark>) = (nil, 0, [])
        var (printedCount, filteredCount): (Int, Int64) = (0, 0)
        let start: Int64 = SystemMonotonicClock().milliseconds
        var answeredAt: Int64 = start
        func say(_ remark: Remark, _ text: String) {
            if said.insert(remark).inserted { console.note(text.escapingControls()) }
        }
        while console.outputFailure == nil {
            let sample: SampleDocument
            do { sample = try self.options.reply(.get, self.path(watcher: watcher), as: SampleDocument.self).0 } catch {
                if !error.isPassing { said.remove(.away) }
                say(.away, "error: \(error.message)")
                guard error.isPassing, watcher != nil else { return error.status }
                Wakeup().wait(milliseconds: Self.retryMilliseconds)
                continue
            }
            let now: Int64 = SystemMonotonicClock().milliseconds
            if watcher != nil, now - answeredAt > SampleQueues.leaseMilliseconds {
                say(.paused, "note: the sample was interrupted, so records may have been left out")
            }
            if watcher != nil, sample.restarts > restarts {
                console.note("note: \(self.id) has restarted, so records may be left out or repeated")
            }
            (watcher, restarts, answeredAt) = (sample.watcher, max(restarts, sample.restarts), now)
            said.remove(.away)
            guard !sample.hasEnded else {
                console.note("\(self.id) has ended")
                return .done
            }
            if !sample.selected.isEmpty {
                say(.watching, "watching \(sample.selected.joined(separator: ", ")) of \(self.id)")
            }
            if !said.contains(.watching) { say(.waiting, "waiting for the streams of \(self.id) to start") }
            if sample.skipped > 0 {
                say(.skipping, "note: the stream is faster than the sample, so records are left out")
            }
            for record in sample.records.prefix((self.limit ?? .max) - printedCount) {
                console.write(self.line(of: record, isLabelled: sample.selected.count > 1))
                printedCount += 1
            }
            console.flush()
            if printedCount == self.limit { return .done }
            filteredCount += sample.filtered
            if printedCount == 0, filteredCount > 0,
                SystemMonotonicClock().milliseconds - start > Self.matchMilliseconds
            {
                say(.filtering, "note: records are passing, but none of those sampled so far meets the filter")
            }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
        return .brokenPipe
    }

    private func line(of record: StageSample.Record, isLabelled: Bool) -> String {
        guard self.options.json || !isLabelled else {
            return "\(record.stage.escapingControls()): \(Self.escapingControls(inJSON: record.json))"
        }
        let labelled = JSONValue.object([.init("stage", .string(record.stage)), .init("record", .encoded(record.json))])
        return Self.escapingControls(inJSON: self.options.json ? labelled.text : record.json)
    }

    /// Escapes the characters that JSON allows in a string, but that a terminal would act on.
    private static func escapingControls(inJSON json: String) -> String {
        guard json.escapingControls() != json else { return json }
        return json.unicodeScalars.map(String.init).map { scalar in
            guard scalar.escapingControls() != scalar else { return scalar }
            return scalar.utf16.map { "\\u" + String(0x1_0000 + Int($0), radix: 16).dropFirst() }.joined()
        }.joined()
    }
}
