internal import Compression
internal import ConnectorKit
internal import CoreTypes
private import Glibc

/// A stream reader for a pipe, which delivers each record as soon as it is complete.
final class PipeReader: StreamReader {
    typealias Opening = () throws(ConnectorError) -> Int32

    private let cutter: RecordCutter
    private let name: String
    private let encoding: TextEncoding?
    private let opening: Opening
    private var pipe: Int32?
    private var end: Int64 = 0
    private var isAtStart = true
    private var isSilent = false
    private var isPaused = false

    /// The poll timeout.
    ///
    /// A poll waits briefly, because the reader is not woken when more bytes are written to the pipe.
    private static let waitMilliseconds: Int32 = 10

    /// Creates a reader.
    ///
    /// `opening` returns the descriptor, which the reader then owns and closes.
    init(ends: RecordEnds, name: String = StandardInput.name, encoding: TextEncoding? = nil, opening: @escaping Opening)
    {
        self.name = name
        self.encoding = encoding
        self.cutter = RecordCutter(ends)
        self.opening = opening
    }

    /// Throws if the program specifies an encoding that requires conversion to UTF-8.
    static func checkIsPlain(_ encoding: TextEncoding?, of name: String) throws(ConnectorError) {
        guard encoding?.isPlain == false else { return }
        let message =
            "cannot read \(name) as a stream in an encoding other than UTF-8; convert it in the pipeline, as in `… | "
            + "iconv -f windows-1252 -t utf-8 | weir run job.fl`, and remove :encoding"
        throw ConnectorError(.user, retry: .never, message)
    }

    deinit {
        self.close()
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        guard let split = splits.first else { return }
        self.pipe = try self.opening()
        // Positions continue from where the previous run stopped, although that run read a different pipe.
        self.end = split.position
        self.cutter.begin(at: ReadCursor(offset: split.position))
    }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) { self.isPaused = isPaused }

    var hasEnded: Bool { self.pipe == nil }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        self.cutter.startBlock()
        guard !self.isPaused, let pipe = self.pipe else { return }
        self.cutter.cut(into: block, split: 0, isAtEnd: false)
        while block.count == 0 {
            self.isSilent = !Self.isReadable(pipe)
            guard !self.isSilent else { return }
            let space = try unsafe self.cutter.space(of: self.name)
            let count = unsafe read(pipe, space.baseAddress, space.count)
            guard count >= 0 else {
                if errno == EINTR || errno == EAGAIN { return }
                throw SystemFailure.last.error("read \(self.name)")
            }
            if self.isAtStart, count > 0 {
                self.isAtStart = false
                try unsafe self.checkIsText(UnsafeRawBufferPointer(rebasing: space[0..<count]))
            }
            self.cutter.add(count)
            try self.cutter.checkIsLineDelimited(self.name)
            self.cutter.cut(into: block, split: 0, isAtEnd: false, isLast: count == 0)
            if count == 0, block.count == 0 {
                self.close()
                return
            }
        }
        self.end = block[block.count - 1].position + 1
    }

    private static func isReadable(_ pipe: Int32) -> Bool {
        var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
        return unsafe Glibc.poll(&request, 1, Self.waitMilliseconds) > 0
    }

    /// Throws if the input is not plain text, with advice on converting it in the pipeline.
    private func checkIsText(_ head: UnsafeRawBufferPointer) throws(ConnectorError) {
        let advice: String
        switch unsafe FileContent(head: head, fileName: "", encoding: self.encoding) {
        case .plain: return
        case .foreign(let format): throw format.error(self.name, in: nil)
        case .compressed(let format):
            advice = "it is compressed; decompress it in the pipeline, as in `… | \(format.rawValue) -dc"
        case .encoded:
            advice = "it is UTF-16 or UTF-32; convert it in the pipeline, as in `… | iconv -f utf-16 -t utf-8"
        }
        let message = "cannot read \(self.name) as a stream: \(advice) | weir run job.fl`"
        throw ConnectorError(.user, retry: .never, message)
    }

    func endPosition(of split: Int) -> Int64? { self.isSilent || self.hasEnded ? self.end : nil }

    func advance(of split: Int) -> SplitAdvance { self.endPosition(of: split) == nil ? .reading : .caughtUp }

    /// Does nothing, because a pipe has no consumer offsets to publish.
    func publish(_ positions: [StreamSplit]) {}

    func close() {
        if let pipe = self.pipe { _ = Glibc.close(pipe) }
        self.pipe = nil
    }
}
