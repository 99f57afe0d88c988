"""The methods of ``Swarm`` that call Python functions on the nodes (``docs/guides/functions.md``)."""

from __future__ import annotations

import importlib.util
import sys
import threading
from collections.abc import Callable, Collection, Iterable, Sequence, Sized
from typing import TYPE_CHECKING, Any, Literal, TypeVar, Unpack, overload

from swarmlet.client.api import Api
from swarmlet.client.arguments import AnyPath, checked
from swarmlet.client.keywords import MapOptions, WorkerFields
from swarmlet.client.log_reporter import LogReporter
from swarmlet.system.pip_commands import missing_extra

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from swarmlet.client.functions.options import WorkerOptions
    from swarmlet.client.functions.pools import Pools
    from swarmlet.client.functions.results import Results, SizedResults

_Input = TypeVar("_Input")
_Result = TypeVar("_Result")


class Functions:
    """The part of ``Swarm`` that has workers."""

    api: Api
    _reporter: LogReporter

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._started_pools: Pools | None = None

    @overload
    def map(
        self,
        function: Callable[[_Input], _Result],
        inputs: Collection[_Input],
        /,
        *,
        return_exceptions: Literal[False] = False,
        **options: Unpack[MapOptions],
    ) -> SizedResults[_Result]: ...

    @overload
    def map(
        self,
        function: Callable[[_Input], _Result],
        inputs: Collection[_Input],
        /,
        *,
        return_exceptions: bool,
        **options: Unpack[MapOptions],
    ) -> SizedResults[_Result | Exception]: ...

    @overload
    def map(
        self,
        function: Callable[[_Input], _Result],
        inputs: Iterable[_Input],
        /,
        *,
        return_exceptions: Literal[False] = False,
        **options: Unpack[MapOptions],
    ) -> Results[_Result]: ...

    @overload
    def map(
        self,
        function: Callable[[_Input], _Result],
        inputs: Iterable[_Input],
        /,
        *,
        return_exceptions: bool,
        **options: Unpack[MapOptions],
    ) -> Results[_Result | Exception]: ...

    @checked
    def map(  # noqa: PLR0913 - all but two are keywords
        self,
        function: Callable[[Any], Any],
        inputs: Iterable[Any],
        /,
        *,
        workers: int | None = None,
        initializer: Callable[[], object] | None = None,
        requirements: AnyPath | Sequence[AnyPath] | None = None,
        retries: int = 2,
        repeat_slow: bool = False,
        ordered: bool = True,
        return_exceptions: bool = False,
        results: Literal["pickle", "json"] = "pickle",
        progress: bool | None = None,
        timeout: float | None = None,
        **fields: Unpack[WorkerFields],
    ) -> Results[Any]:
        """Call a function with each input on the nodes, and return an iterator over the results.

        Args:
            function: It runs with this program's version of Python, its packages and its project.
            inputs: They are read as the results are taken, so they may be endless.
            workers: How many calls run at a time; by default one on each core of the nodes.
            initializer: Each worker calls it first; the function sees the globals that it sets.
            requirements: Packages or a requirements file; by default those of this program.
            retries: How often an input may run again, when its worker is lost.
            repeat_slow: Whether an idle worker also runs an input that a slow node holds.
            ordered: Whether results come in the order of the inputs, or as they arrive.
            return_exceptions: Whether an exception takes the place of its result, or ends the iteration.
            results: ``json`` unpickles nothing here, for nodes that you do not trust.
            progress: Whether standard error shows a line of progress; by default if it is a terminal.
            timeout: Seconds from this call after which the wait for a result raises ``SWL-511``.
            fields: ``resources``, ``constraints``, ``node_type``, ``env``, ``secrets``, ``secret_env``,
                ``secret_files``, ``devices``, ``isolation`` and ``priority``, as in a file; ``files`` that
                Git ignores, and the folders of ``outputs``, whose new files arrive with the results.

        Raises:
            UsageError: The function cannot be pickled, or some nodes cannot get a package.
        """
        options = self._options("map", workers, initializer, requirements, results, fields)
        delivery = (ordered, return_exceptions, progress, timeout)
        return self._results(function, inputs, options, (retries, repeat_slow), delivery, star=False)

    @overload
    def starmap(
        self,
        function: Callable[..., _Result],
        inputs: Collection[Iterable[Any]],
        /,
        *,
        return_exceptions: Literal[False] = False,
        **options: Unpack[MapOptions],
    ) -> SizedResults[_Result]: ...

    @overload
    def starmap(
        self,
        function: Callable[..., _Result],
        inputs: Collection[Iterable[Any]],
        /,
        *,
        return_exceptions: bool,
        **options: Unpack[MapOptions],
    ) -> SizedResults[_Result | Exception]: ...

    @overload
    def starmap(
        self,
        function: Callable[..., _Result],
        inputs: Iterable[Iterable[Any]],
        /,
        *,
        return_exceptions: Literal[False] = False,
        **options: Unpack[MapOptions],
    ) -> Results[_Result]: ...

    @overload
    def starmap(
        self,
        function: Callable[..., _Result],
        inputs: Iterable[Iterable[Any]],
        /,
        *,
        return_exceptions: bool,
        **options: Unpack[MapOptions],
    ) -> Results[_Result | Exception]: ...

    @checked
    def starmap(  # noqa: PLR0913 - as above
        self,
        function: Callable[..., Any],
        inputs: Iterable[Iterable[Any]],
        /,
        *,
        workers: int | None = None,
        initializer: Callable[[], object] | None = None,
        requirements: AnyPath | Sequence[AnyPath] | None = None,
        retries: int = 2,
        repeat_slow: bool = False,
        ordered: bool = True,
        return_exceptions: bool = False,
        results: Literal["pickle", "json"] = "pickle",
        progress: bool | None = None,
        timeout: float | None = None,
        **fields: Unpack[WorkerFields],
    ) -> Results[Any]:
        """Do as :meth:`map`, but each input has the arguments of a call, as for ``itertools.starmap``."""
        options = self._options("starmap", workers, initializer, requirements, results, fields)
        delivery = (ordered, return_exceptions, progress, timeout)
        return self._results(function, inputs, options, (retries, repeat_slow), delivery, star=True)

    @checked
    def executor(
        self,
        workers: int | None = None,
        *,
        initializer: Callable[[], object] | None = None,
        requirements: AnyPath | Sequence[AnyPath] | None = None,
        retries: int = 2,
        results: Literal["pickle", "json"] = "pickle",
        **fields: Unpack[WorkerFields],
    ) -> Executor:
        """Return a :class:`concurrent.futures.Executor` on the nodes; see :meth:`map`."""
        options = self._options("executor", workers, initializer, requirements, results, fields)
        from swarmlet.client.functions.executor import SwarmExecutor  # noqa: PLC0415 - needs an extra
        from swarmlet.client.functions.pools import Submitter  # noqa: PLC0415 - as above

        return SwarmExecutor(Submitter(self._pools(), options, retries), workers)

    @checked
    def each(
        self,
        function: Callable[[], _Result],
        /,
        *,
        requirements: AnyPath | Sequence[AnyPath] | None = None,
        results: Literal["pickle", "json"] = "json",
        timeout: float | None = None,
        **fields: Unpack[WorkerFields],
    ) -> dict[str, _Result | Exception]:
        """Call a function once on every node that fits, and return each node's result or exception by name.

        The arguments are those of :meth:`map`, but results are JSON by default, and a node that has not
        answered after ``timeout`` gets an error as its result.
        """
        options = self._options("each", None, None, requirements, results, fields)
        from swarmlet.client.functions.each import each  # noqa: PLC0415 - needs an extra

        return each(self._pools(), function, options, timeout)

    def _options(self, method: str, *arguments: Any) -> WorkerOptions:
        """Return the options of workers; raise ``SWL-403`` without the extra ``client``."""
        if importlib.util.find_spec("cloudpickle") is None:
            raise missing_extra(f"Swarm.{method}", "cloudpickle", "client")
        from swarmlet.client.functions.options import worker_options  # noqa: PLC0415 - needs that extra

        return worker_options(method, *arguments)

    def _results(  # noqa: PLR0913 - the arguments of a map
        self,
        function: Callable[..., Any],
        inputs: Iterable[Any],
        options: WorkerOptions,
        repeats: tuple[int, bool],
        delivery: tuple[bool, bool, bool | None, float | None],
        *,
        star: bool,
    ) -> Results[Any]:
        from swarmlet.client.functions.pickling import function_of  # noqa: PLC0415 - as above
        from swarmlet.client.functions.pools import Submitter  # noqa: PLC0415 - as above
        from swarmlet.client.functions.results import Delivery, Results, SizedResults  # noqa: PLC0415

        ordered, return_exceptions, progress, timeout = delivery
        shows = bool(sys.stderr and sys.stderr.isatty()) if progress is None else progress
        submitter = Submitter(self._pools(), options, repeats[0], repeats_slow=repeats[1], shows=shows)
        kind = SizedResults if isinstance(inputs, Sized) else Results
        pickled = function_of(function, submitter.session.notes)
        return kind(submitter, pickled, inputs, Delivery(ordered, return_exceptions, shows, timeout, star))

    def _pools(self) -> Pools:
        from swarmlet.client.functions.pools import Pools  # noqa: PLC0415 - as above

        with self._lock:
            self._started_pools = self._started_pools or Pools(self.api, self._reporter)
            return self._started_pools

    def _stop_workers(self) -> None:
        if self._started_pools is not None:
            self._started_pools.close()
