import CoreTypes
import Platform
import PythonProcess
import RecordCodecs
import SimulatedKernel
import WireFormat

/// A way in which a Python process fails without reporting an error.
enum ChildFault: String, CaseIterable {
    case crash, hang, partialReply, oversizedReply, invalidHeader, invalidColumn

    static let malformed: [Self] = [.partialReply, .oversizedReply, .invalidHeader, .invalidColumn]

    /// The faults that may strike at any request; a hang outside a call lasts ten minutes, which no rule waits for.
    static let immediate: [Self] = [.crash, .partialReply, .oversizedReply, .invalidHeader]
}

/// The requests that a Python process receives for a function, in the order in which they first arrive.
enum ChildRequest: String { case start, load, call }

/// A function of the module `model` that has a definite error; every other function returns its argument.
enum ChildError: String, CaseIterable { case missingPackage, syntaxError, rowException }

/// The Python processes of a run, and the faults that await them.
///
/// Isolation: the thread that has the turn.
final class ModelChildren: @unchecked Sendable {
    /// The faults of the next requests, each of which strikes once.
    var armed: [(fault: ChildFault, request: ChildRequest)] = []

    /// The functions whose calls always fail.
    var lasting: [String: ChildFault] = [:]

    /// The number of kills, each of which ends all processes that have started before it.
    private(set) var killCount = 0
    let world: World

    init(_ world: World) {
        self.world = world
        // The substitution takes a lock, which would change the schedules of the seeds without Python.
        if world.plan.callsPython { PythonLauncher.substituteProcesses { ModelChild(self) } }
    }

    /// Performs an event, and returns false if it is not a fault of Python processes.
    func perform(_ kind: EventKind, _ random: inout SplitMix64) -> Bool {
        switch kind {
        case .killChildren: self.killCount += 1
        case .crashChild: self.armed += [(.crash, .call), (.crash, random.pick([.start, .load, .call]))]
        case .hangChild: self.armed.append((.hang, .call))
        case .malformedReply: self.armed.append((random.pick(ChildFault.malformed), .call))
        case .loseChildAtLoad: self.armed.append((random.pick(ChildFault.immediate), random.pick([.start, .load])))
        case .loseChildAtFirstCall: self.armed.append((random.pick(ChildFault.allCases), .call))
        default: return false
        }
        return true
    }

    func fault(at request: ChildRequest, of function: String) -> ChildFault? {
        var fault = request == .call ? self.lasting[function] : nil
        if fault == nil, let index = self.armed.firstIndex(where: { $0.request == request }) {
            fault = self.armed.remove(at: index).fault
        }
        guard let fault else { return nil }
        self.world.reached.insert("child fault \(fault)")
        self.world.note("a child of \(self.world.kernel.process) has the fault \(fault) at the request \(request)")
        return fault
    }
}

/// A model of one Python process, which exchanges real frames with the real `PythonChild`.
private final class ModelChild: PythonTransport {
    private let children: ModelChildren
    private let killCount: Int
    private var input: [UInt8] = []
    private var output: [UInt8] = []
    private var hasExited = false

    /// The names of the loaded functions by their IDs.
    private var functions: [String: String] = [:]

    private static let pollMilliseconds = 50

    init(_ children: ModelChildren) { (self.children, self.killCount) = (children, children.killCount) }

    private var isDead: Bool { self.hasExited || self.killCount < self.children.killCount }
    var isReadable: Bool { self.isDead || !self.output.isEmpty }

    func end() -> String {
        self.hasExited = true
        return "was terminated by signal 9 (Killed)"
    }

    func send(
        _ bytes: UnsafeRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(AttachedProcess.Interruption) {
        guard !self.isDead else { throw .closed }
        self.input += unsafe Array(bytes)
        let sizes = [0, 4].map { self.input[$0..<$0 + 4].reversed().reduce(0) { $0 << 8 | Int($1) } }
        guard self.input.count == 8 + sizes[0] + sizes[1] else { return }
        let frame = exchange(&self.input, with: []).dropFirst(8)
        guard let header = try? JSONValue(parsing: Array(frame.prefix(sizes[0]))) else {
            self.children.world.violate("a request to Python has a JSON header", Array(frame).text)
        }
        self.children.world.kernel.scheduler.pause(microseconds: header[member: "op"] == nil ? 0..<300_000 : 0..<5_000)
        if !self.isDead { self.handle(header, body: Array(frame.suffix(sizes[1]))) }
    }

    func receive(
        into bytes: UnsafeMutableRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(AttachedProcess.Interruption) {
        var silent = 0
        while self.output.count < bytes.count {
            guard !self.isDead else { throw .closed }
            guard !isCancelled() else { throw .cancelled }
            guard silent < silenceMilliseconds else { throw .silent }
            self.children.world.pause(Self.pollMilliseconds)
            silent += Self.pollMilliseconds
        }
        unsafe bytes.copyBytes(from: self.output.prefix(bytes.count))
        self.output.removeFirst(bytes.count)
    }

    private func handle(_ header: JSONValue, body: [UInt8]) {
        let id = header[member: "id"]?.stringValue ?? ""
        guard let request = ChildRequest(rawValue: header[member: "op"]?.stringValue ?? "start") else {
            self.children.world.violate("the model of Python knows every request", header.text)
        }
        if let target = header[member: "function"]?[member: "target"]?.stringValue {
            self.functions[id] = String(target.trimmingPrefix("model:"))
        }
        let function = self.functions[id] ?? ""
        let reply = Self.reply(to: request, ChildError(rawValue: function))
        switch self.children.fault(at: request, of: function) {
        case nil: self.output = Self.frame(reply, body)
        case .crash: self.hasExited = true
        case .hang: break
        case .partialReply: (self.output, self.hasExited) = (Self.frame(reply, body).dropLast(), true)
        case .oversizedReply: self.output = Array(repeating: .max, count: 8)
        case .invalidHeader: self.output = Self.frame("Segmentation fault", body)
        case .invalidColumn: self.output = Self.frame(reply, body.dropLast(8))
        }
    }

    private static func reply(to request: ChildRequest, _ error: ChildError?) -> String {
        switch (request, error) {
        case (.load, .missingPackage): #"{"failure":"missing","message":"missingPackage","module":"absent"}"#
        case (.load, .syntaxError): #"{"failure":"raised","message":"syntaxError"}"#
        case (.call, .rowException): #"{"errors":[[0,"raised rowException"]]}"#
        case (.call, _): #"{"errors":[]}"#
        default: "{}"
        }
    }

    private static func frame(_ header: String, _ body: [UInt8]) -> [UInt8] {
        let sizes = header.utf8.count | body.count << 32
        return (0..<8).map { UInt8(truncatingIfNeeded: sizes >> (8 * $0)) } + Array(header.utf8) + body
    }
}
