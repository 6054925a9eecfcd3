import NIOCore

/// A delegate that ends its call itself when input is refused, so that it can first answer the earlier messages.
package protocol InputRefusalDelegate: FlightStreamDelegate {
    /// No further message is delivered, and neither is the end of the input.
    func flightStream(_ stream: FlightStream, refusedInput error: FlightError)
}

extension FlightStream {
    /// The caller's part of the server's account.
    package var memory: CallerMemory {
        CallerMemory(
            limits.memory?.account ?? .unlimited,
            owner: forwardedOwner ?? MemoryOwner(identity: identity, address: remoteAddress))
    }

    /// The memory of a `do_put`'s delivered messages, which their receiver must keep up to date. On the event loop.
    package var uploadMemory: UploadReservation? { openInbound()?.upload }

    /// Nil if the account doesn't pay for this call.
    private func openInbound() -> InboundMemory? {
        if let inbound { return inbound }
        guard let server = limits.memory, case let payer = server.payer(of: self), payer != .raft
        else { return nil }
        let opened = InboundMemory(
            payer == .peer ? CallerMemory(server.account.forwarded, owner: memory.owner) : memory,
            isUpload: method == .doPut, isOfPeer: payer == .peer)
        if payer == .client { context?.adopt(opened.delivered) }
        assembler.leaveBudget()
        inbound = opened
        return opened
    }

    /// Tells a call that its transport has reserved the whole request.
    func prepay(with reservation: MemoryReservation) {
        prepaid = reservation
        assembler.grant(.max)
        assembler.leaveBudget()
        adoptPrepaid()
    }

    /// Charges a prepaid request to its caller, once that is known.
    func adoptPrepaid() {
        guard let context, let reservation = prepaid.take() else { return }
        do throws(FlightError) { context.adopt(try reservation.reassigned(to: memory)) } catch {
            refuse(error)
        }
    }

    /// Gives the assembler the credit that it lacks, if that is possible now.
    func payForInput() -> Bool {
        guard let wanted = assembler.wantedCredit else { return true }
        // Nobody takes the input of a call that has been answered.
        guard ending == .none else { return false }
        guard let inbound = openInbound() else {
            assembler.grant(.max)
            return true
        }
        guard inbound.pay(for: wanted) else { return false }
        assembler.grant(wanted)
        return true
    }

    /// Waits for the credit that the assembler lacks. The transport is paused meanwhile, so the sender sees backpressure.
    func waitForMemory() {
        guard ending == .none, !isClosing else { return discardInput() }
        guard let inbound, !inbound.isWaiting, let wanted = assembler.wantedCredit else { return }
        inbound.wait(for: wanted, usedByteCount: assembler.usedCredit) { failure in
            self.eventLoop.execute { self.waitEnded(for: wanted, failure) }
        }
    }

    private func waitEnded(for credit: Int, _ failure: FlightError?) {
        inbound?.waitEnded()
        guard assembler.wantedCredit != nil else { return }
        if let failure { return refuseInput(failure) }
        assembler.grant(credit)
        // The wait isn't the sender's fault, so its timeout begins again.
        progressTask.take()?.cancel()
        deliver()
        watchProgress()
    }

    /// Passes the payment for the received messages on to their receiver.
    func handOverMemory() {
        assembler.renewCredit(inbound?.freeCredit ?? InboundMemory.freeByteCount)
        inbound?.handOver(keeping: assembler.usedCredit)
    }

    func heldChanged(byteCount: Int) {
        guard let server = limits.memory, !isInputDiscarded else { return }
        if unread == nil {
            guard byteCount > InboundMemory.freeByteCount, server.payer(of: self) != .raft else {
                return
            }
            unread = CallerMemory(server.account.unread, owner: memory.owner)
                .reservation(for: .upload)
        }
        do throws(FlightError) { try unread?.resize(to: byteCount) } catch { refuseInput(error) }
    }

    /// Ends a call whose request the service hasn't seen.
    func refuse(_ error: FlightError) { fail(limits.memory?.status(of: error, for: self) ?? error) }

    private func refuseInput(_ error: FlightError) {
        discardInput()
        guard ending == .none else { return }
        guard let delegate = delegate as? any InputRefusalDelegate else { return refuse(error) }
        delegate.flightStream(self, refusedInput: error)
    }

    /// Drops what has arrived and all further input. The receiver must not take the rest for a complete request.
    private func discardInput() {
        isInputDiscarded = true
        dropUndelivered()
        eventLoop.assumeIsolated().execute {
            self.transport?.setReading(true)
            self.unread = nil
        }
    }

    func dropUndelivered() {
        if limits.memory != nil { isInputEndDelivered = true }
        received.removeAll()
        assembler.reset()
        inbound?.abandon()
    }
}
