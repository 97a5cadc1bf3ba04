import BackupStorage
import JobExecution
import ArgumentParser
import FluentSyntax
import ProgramRuntime

/// The options of `weir run` that apply to streams.
struct StreamingArguments: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The directory for actors, the transactional store, and checkpoints for --resume. (default: below "
                + ".weir/state, if a stream writes to another system or a queue is persistent)",
            valueName: "dir"
        ),
        transform: OptionValue.path
    )
    var state: String?

    @Flag(help: "Keep no state, even if a stream writes to another system.")
    var noState: Bool = false

    @Option(
        help: ArgumentHelp(
            "The interval between checkpoints. (default: 10s, or less while messages wait)",
            valueName: "time"
        ),
        transform: TimeValue.positive
    )
    var checkpointInterval: Int64?

    @Option(
        help: ArgumentHelp("Abort a checkpoint that takes longer than this. (default: 10min)", valueName: "time"),
        transform: TimeValue.positive
    )
    var checkpointTimeout: Int64?

    @Option(
        help: ArgumentHelp(
            "Let a checkpoint overtake in-flight records after it has waited this long, or 'never'. (default: 10s)",
            valueName: "time"
        ),
        transform: TimeValue.positiveOrNever
    )
    var unalignedAfter: Int64?

    @Option(
        help: ArgumentHelp(
            "The minimum pause between the end of one checkpoint and the start of the next. (default: 0)",
            valueName: "time"
        ),
        transform: TimeValue.zeroOrPositive
    )
    var checkpointPause: Int64?

    @Option(
        help: ArgumentHelp("The number of checkpoints to retain. (default: 3)", valueName: "n"),
        transform: TimeValue.retained
    )
    var retainedCheckpoints: Int?

    @Flag(help: "Resume from the latest checkpoint in --state.")
    var resume = false

    @Option(
        help: ArgumentHelp(
            "Start from this checkpoint, a directory named checkpoint-N or an s3:// URL.",
            valueName: "dir"
        ),
        transform: OptionValue.pathOrBucket
    )
    var from: String?

    @Flag(help: "With --from s3://..., continue the output of the job that was saved.")
    var takeOver = false

    @Option(
        help: ArgumentHelp("Stop when no input has arrived for this long.", valueName: "time"),
        transform: TimeValue.positive
    )
    var untilIdle: Int64?

    @Flag(help: "Fire all open windows when stopping, as if the end of the input had been reached.")
    var drain = false

    @Flag(help: "Drop stored state that is incompatible with the changed program.")
    var allowDrop = false

    @Flag(help: ArgumentHelp(Self.keepStateHelp))
    var keepState: Bool = false

    @Flag(help: ArgumentHelp(Self.fromStartHelp))
    var fromStart: Bool = false

    @Flag(help: "Redeliver output that may already have been delivered, instead of stopping.")
    var allowDuplicates = false

    static let keepStateHelp: String = "Resume although the definitions that computed the stored state have changed."
    static let fromStartHelp: String =
        "If a stream has no checkpoint, start it although an earlier run has written its sinks."

    func validate() throws {
        if self.takeOver, self.state == nil || self.savepoint == nil {
            throw ValidationError("--take-over requires --state DIR, and --from with the s3:// URL of a savepoint")
        }
        if self.noState, self.state != nil || self.resume {
            throw ValidationError("--no-state cannot be used with --state or --resume")
        }
    }

    /// The savepoint to start from, if it is in a bucket.
    var savepoint: SavepointAddress? {
        var address = self.from.flatMap { SavepointAddress($0) }
        address?.takesOver = self.takeOver
        return address
    }

    /// The names of the options that were given, as written on the command line.
    var givenNames: [String] {
        let all: [(name: String, isGiven: Bool)] = [
            ("--state", self.state != nil), ("--checkpoint-interval", self.checkpointInterval != nil),
            ("--checkpoint-timeout", self.checkpointTimeout != nil),
            ("--unaligned-after", self.unalignedAfter != nil), ("--checkpoint-pause", self.checkpointPause != nil),
            ("--retained-checkpoints", self.retainedCheckpoints != nil), ("--resume", self.resume),
            ("--from", self.from != nil), ("--until-idle", self.untilIdle != nil), ("--drain", self.drain),
            ("--allow-drop", self.allowDrop), ("--allow-duplicates", self.allowDuplicates),
            ("--keep-state", self.keepState), ("--from-start", self.fromStart),
        ]
        return all.filter(\.isGiven).map(\.name)
    }

    var options: StreamingOptions {
        var options = StreamingOptions()
        options.stateDirectory = self.state
        if let timeout = self.checkpointTimeout { options.checkpointTimeout = timeout }
        if let timeout = self.unalignedAfter { options.alignmentTimeout = timeout }
        if let pause = self.checkpointPause { options.minimumPause = pause }
        if let count = self.retainedCheckpoints { options.retainedCheckpoints = count }
        options.resumes = self.resume
        options.beginning = self.from
        options.drains = self.drain
        options.allowsDrop = self.allowDrop
        options.allowsDuplicates = self.allowDuplicates
        (options.keepsState, options.startsOver) = (self.keepState, self.fromStart)
        return options
    }
}

/// Parsers for the durations that options accept, such as `500ms`, `10s`, `5min` and `1h`.
enum TimeValue {
    private static let maximum: Int64 = 366 * 24 * 3_600_000
    private static let retainedRange = 1...1_000

    static func positive(_ text: String) throws -> Int64 {
        guard let time = TimeSpan.milliseconds(ofText: text) else {
            throw ValidationError(
                "a duration must be a number and a unit, as in 500ms, 10s, 5min, 1.5h, 1d or 1w; m means minutes"
            )
        }
        guard (1...Self.maximum).contains(time) else {
            throw ValidationError("a duration must be from 1ms to 8784h")
        }
        return time
    }

    /// Parses a single duration, or two durations separated by `..`.
    static func range(_ text: String) throws -> ClosedRange<Int64> {
        guard let dots = text.firstRange(of: "..") else {
            let time = try Self.positive(text)
            return time...time
        }
        let (first, last) = try (
            Self.positive(String(text[..<dots.lowerBound])), Self.positive(String(text[dots.upperBound...]))
        )
        guard first <= last else { throw ValidationError("the second duration must not be shorter than the first") }
        return first...last
    }

    /// Parses a positive duration or `0`.
    static func zeroOrPositive(_ text: String) throws -> Int64 {
        text == "0" || TimeSpan.milliseconds(ofText: text) == 0 ? 0 : try Self.positive(text)
    }

    /// Parses a positive duration, or `never`, which yields the largest value.
    static func positiveOrNever(_ text: String) throws -> Int64 {
        text == "never" ? .max : try Self.positive(text)
    }

    static func retained(_ text: String) throws -> Int {
        guard let count = Int(text), Self.retainedRange.contains(count) else {
            throw ValidationError("the number of checkpoints must be from 1 to 1000")
        }
        return count
    }
}
