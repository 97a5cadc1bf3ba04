import FluentSyntax
import JobPlan
import WorkerService

/// Decodes the fuzzer's input as messages between a job's manager and its workers, as frames between workers, and as
/// job options.
///
/// Nothing may trap, and accepted input must round-trip.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzMessages(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    if let message = try? ManagerMessage(input) {
        precondition((try? ManagerMessage(message.bytes)) == message, "a manager message must round-trip")
    }
    if let message = try? WorkerMessage(input) {
        precondition((try? WorkerMessage(message.bytes)) == message, "a worker message must round-trip")
    }
    if let order = try? ProgramCommand(input) {
        precondition((try? ProgramCommand(order.bytes)) == order, "a command to a program must round-trip")
    }
    if let event = try? ProgramEvent(input) {
        precondition((try? ProgramEvent(event.bytes)) == event, "an event from a program must round-trip")
    }
    if let message = TenantMessage(input), input.count < TenantMessage.bytesLimit / 16 {
        precondition(TenantMessage(message.bytes) == message, "a message about a shared process must round-trip")
    }
    _ = try? ExchangeTrial.countFrames(in: input, piece: 1 + count % 100)
    if let values = try? options.decode(input) {
        precondition((try? options.encode(values)) != nil, "options that were read can be written")
    }
    return 0
}

private let options: OptionValues = {
    let text = "(define add (lambda (a) (lambda (b) (+ a b)))) (define twice (lambda (x) (* 2 x)))"
    guard let program = Frontend.check(SourceFile(name: "fuzz.fl", text: text)).program else {
        preconditionFailure("the program must be valid")
    }
    return OptionValues(LambdaIndex(program))
}()
