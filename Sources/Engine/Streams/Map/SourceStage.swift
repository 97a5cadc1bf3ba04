package import ConnectorKit
internal import FluentSyntax

/// The first stage of a source subtask, which converts a source's blocks into stream elements.
///
/// Its members have the same semantics and call order as those of ``StreamMapStage``. They are called once per block or
/// step, never per record.
///
/// Isolation: one worker thread.
package protocol SourceStage: AnyObject {
    func addSplit(named name: String, latest: Int64, origin: SplitOrigin?, isOfMessages: Bool) -> Int
    /// Gives the number of an idle split of messages to a new one.
    func replaceSplit(_ number: Int, named name: String, latest: Int64, origin: SplitOrigin?)
    func splitName(_ number: Int) -> String
    func skipRecords(before position: Int64, of split: Int)
    func positionAfterLastRecord(of split: Int) -> Int64
    func positionOfNextLine(of split: Int) -> Int64
    func firstTime(of block: SourceBlock, split: Split, origin: SplitOrigin?, isEarliest: Bool) -> Int64?
    func endSplit(_ number: Int) throws(EngineError)

    /// Frees the memory of a split that will be opened again at the start of a line.
    func releaseSplit(_ number: Int)

    func begin(_ block: SourceBlock, of split: Split, number: Int) throws(EngineError)
    func begin(_ messages: MessageBlock, of reader: any StreamReader, numbers: [Int]) throws(EngineError)
    func step() throws(EngineError) -> Bool
    var processedMessageCount: Int { get }

    func advance(isComplete: Bool, isForced: Bool) throws(EngineError)
    func endTime() throws(EngineError)
    func pass(clock now: Int64) throws(EngineError)
    func pass(_ notice: StreamNotice)
    func barrier(_ checkpoint: Int64) throws(EngineError)
    func end() throws(EngineError)
    var isFull: Bool { get }
    func takeReady() -> [RoutedElement]

    func refillProbe()
    var clock: WatermarkTracker { get set }
    var metrics: StreamMapMetrics { get }
    var gathered: GatheredMetrics { get }
    var flow: StepFlow { get }
    var rejectedExamples: [RejectedRecord] { get }
}

/// A source stage that decodes records and applies the stream's map functions to them.
package final class MapSourceStage: SourceStage {
    private var stage: StreamMapStage

    /// Returns whether the stream has never written anything, or is nil once the program is no longer judged.
    private var isBeforeOutput: (() -> Bool)?

    /// Creates a stage, which fails if its first records show a mistake while `isBeforeOutput` returns true.
    package init(_ stage: consuming StreamMapStage, isBeforeOutput: (() -> Bool)? = nil) {
        self.stage = stage
        self.isBeforeOutput = isBeforeOutput
    }

    package func addSplit(named name: String, latest: Int64, origin: SplitOrigin?, isOfMessages: Bool) -> Int {
        self.stage.addSplit(named: name, latest: latest, origin: origin)
    }
    package func replaceSplit(_ number: Int, named name: String, latest: Int64, origin: SplitOrigin?) {
        self.stage.replaceSplit(number, named: name, latest: latest, origin: origin)
    }
    package func splitName(_ number: Int) -> String { self.stage.splitName(number) }
    package func skipRecords(before position: Int64, of split: Int) {
        self.stage.skipRecords(before: position, of: split)
    }
    package func positionAfterLastRecord(of split: Int) -> Int64 { self.stage.positionAfterLastRecord(of: split) }
    package func positionOfNextLine(of split: Int) -> Int64 { self.stage.positionOfNextLine(of: split) }
    package func firstTime(of block: SourceBlock, split: Split, origin: SplitOrigin?, isEarliest: Bool) -> Int64? {
        self.stage.firstTime(of: block, split: split, origin: origin, isEarliest: isEarliest)
    }
    package func endSplit(_ number: Int) throws(EngineError) { try self.stage.endSplit(number) }
    package func releaseSplit(_ number: Int) { self.stage.releaseSplit(number) }

    package func begin(_ block: SourceBlock, of split: Split, number: Int) {
        self.stage.begin(block, of: split, number: number)
    }
    package func begin(_ messages: MessageBlock, of reader: any StreamReader, numbers: [Int]) {
        self.stage.begin(messages, of: reader, numbers: numbers)
    }
    package func step() throws(EngineError) -> Bool {
        guard let isBeforeOutput = self.isBeforeOutput else { return try self.stage.step() }
        let box = self.stage.currentDecoder
        let hasMore = try self.stage.step()
        let isLast = self.stage.metrics.records >= StreamMapStage.judgedRecordLimit
        guard isLast || !hasMore || self.stage.isFull else { return true }
        let mayFail = isBeforeOutput()
        if mayFail, let mistake = self.stage.findMistake() { throw .evaluation(mistake, box.place) }
        if isLast || !mayFail { self.isBeforeOutput = nil }
        return hasMore
    }
    package var processedMessageCount: Int { self.stage.processedMessageCount }

    package func advance(isComplete: Bool, isForced: Bool) {
        self.stage.advance(isComplete: isComplete, isForced: isForced)
    }
    package func endTime() { self.stage.endTime() }
    package func pass(clock now: Int64) { self.stage.pass(clock: now) }
    package func pass(_ notice: StreamNotice) { self.stage.pass(notice) }
    package func barrier(_ checkpoint: Int64) { self.stage.barrier(checkpoint) }
    package func end() { self.stage.end() }
    package var isFull: Bool { self.stage.isFull }
    package func takeReady() -> [RoutedElement] { self.stage.takeReady() }

    package func refillProbe() { self.stage.refillProbe() }
    package var clock: WatermarkTracker {
        get { self.stage.clock }
        _modify { yield &self.stage.clock }
    }
    package var metrics: StreamMapMetrics { self.stage.metrics }
    package var gathered: GatheredMetrics { self.stage.gathered }
    package var flow: StepFlow { self.stage.flow }
    package var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples }
}
