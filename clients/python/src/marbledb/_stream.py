"""Streams of `do_get`, which are ended before the interpreter shuts down."""

import atexit
import threading
import time
import weakref
from collections.abc import Generator
from contextlib import suppress

import pyarrow as pa
from pyarrow import flight

from ._channel import Lease, check_usable, is_usable
from ._cluster import Node
from ._notices import warn_of_result
from ._status import FAILURES, Call
from .errors import OperationalError

_EXIT_SECONDS = 1

_open_streams: "dict[int, weakref.ref[Stream]]" = {}


class Stream:
    """A `do_get` without a deadline, read message by message."""

    def __init__(self, node: Node, ticket: bytes) -> None:
        self._reader = None
        self._thread_id: int | None = None
        self._is_exiting = False
        options = node.options()
        self._lease: Lease | None = node.channel.lease(is_stream=True)
        self._call = Call(node.address, node.cookies)
        try:
            self._reader = self._lease.keep(node.client.do_get(flight.Ticket(ticket), options))
            _open_streams[id(self)] = weakref.ref(self)
            self.schema: pa.Schema = self._reader.schema
            warn_of_result(self.schema)
        except FAILURES as cause:
            self.cancel()
            raise self._call.error(cause) from None
        except Warning:
            self.cancel()
            raise

    def __iter__(self) -> Generator[tuple[pa.RecordBatch, pa.Buffer | None], None, None]:
        while (chunk := self._read()) is not None:
            yield chunk.data, chunk.app_metadata

    def _read(self) -> flight.FlightStreamChunk | None:
        check_usable()
        self._thread_id = threading.get_ident()
        lease: Lease | None = self._lease  # Another thread can cancel the stream.
        try:
            if (reader := self._reader) is not None:
                return reader.read_chunk()
        except StopIteration:
            return None
        except FAILURES as cause:
            if self._reader is not None:
                self.cancel()
                raise self._call.error(cause) from None
        finally:
            del reader, lease  # A traceback would keep them alive.
        # SystemExit ends a thread silently.
        raise SystemExit if self._is_exiting else OperationalError("the stream was closed", "cancelled")

    def cancel(self) -> None:
        """Ends the call, and frees it. Any thread can call this."""
        if self._reader is not None and not is_usable():
            return  # The call belongs to the parent process.
        reader, self._reader = self._reader, None
        if reader is not None:
            _open_streams.pop(id(self), None)
            reader.cancel()
        del reader
        self._lease = None

    # pyarrow's destructor would wait for the end of the stream.
    __del__ = cancel


@atexit.register
def _end_streams() -> None:
    """pyarrow calls into Python when a stream advances or is freed, which can crash an interpreter that shuts down."""
    streams = [stream for each in _open_streams.copy().values() if (stream := each()) is not None]
    for stream in streams:
        stream._is_exiting = True
        stream.cancel()
    readers = {each._thread_id for each in streams}
    deadline = time.monotonic() + _EXIT_SECONDS
    for thread in threading.enumerate():
        if thread.daemon and thread.ident in readers:
            # A thread that Python didn't start can't be joined.
            with suppress(AssertionError, RuntimeError):
                thread.join(max(0, deadline - time.monotonic()))
