"""Runs one file of a release's Python tests, without those that cannot pass any more: `release_tests.py COMMIT MODULE`.

A test that fails here shows that a program of that release is broken. List it only if it checks a wrong result, or
something that no program can rely on.
"""

import sys
import unittest
from collections.abc import Iterator

SINCE_0_2 = {
    "test_the_node_accepts_each_bound": "it reads `replicas_max` from today's schema, and sends it with 0 replicas",
}
OLD_MENU = {
    "test_the_manual_and_the_routes": "it expects other headings in the menu of the manual",
}
OLD_ESTIMATE = {
    "test_a_job_with_a_lost_device": "it expects a time left that one short command has given for long ones",
}
SINCE_0_3 = {
    **SINCE_0_2,
    **OLD_MENU,
    "SharedTables.test_results": "it tests a private module",
    "SharedTables.test_names": "the same",
    "test_a_changed_input_is_kept_if": "it expects a backup of an input; today's test restores that with `undo`",
    "test_results_replace_only_what_the_command_has_seen": "the same",
}
#: For each release: a part of the name of a file, a test or a subtest, and why it is left out.
LEFT_OUT: dict[str, dict[str, str]] = {
    "b447ad51": {
        "test_a_lambda_needs_the_same_version": "it patches a private module, to get an error that is gone",
        "test_what_the_devices_lack_is_named": "it patches a private module",
        "test_executor.Scripts": "it tests a private module",
        "test_time_limits_and_errors": "it expects that a Celery task cannot send another one",
        "test_page": "the web page is for people, and has changed",
        "test_wheel": "it builds the release",
    },
    "89935ab1": {
        **SINCE_0_2,
        "[variables are those of the first call]": "it expects stale values",
        "test_lambdas_and_new_definitions_see_current_values": "it expects a stale value",
        "test_a_variable_that_cannot_travel_is_refused": "it expects that a connection is refused",
        "[files]": "it expects no backups; today's test_oracle.py runs the same program",
        "[modes and dates]": "the same",
        "test_a_link_fails_the_next_step": "it expects an error for a link, which now arrives",
        "test_a_directory_arrives_as_with_exec": "it expects a link in place of data, which `tar` packed empty",
        "test_data_is_not_a_part_of_a_directory": "the same",
        "test_page": "the web page is for people, and has changed",
        "test_wheel": "it builds the release",
    },
    "1293ec7d": {
        **SINCE_0_3,
        "PageTest.test_a_command_names_its_software": "it expects backticks on the page",
        "test_software_is_listed_with_its_devices": "it expects MB, and the page has the command line's MiB",
        "test_a_map_is_one_job_with_the_command": "it expects a single link to a failed file",
        "test_a_device_is_paused_and_resumed": "it presses a button that a read-only browser cannot use",
        "test_troubles_come_first": "it expects an alarm of its own for an effect of an offline device",
        "test_wheel": "it builds the release",
    },
    "715e4114": {
        **SINCE_0_3,
        "test_a_job_with_a_lost_device": "it gives today's page a made-up timeline without the node's `limit`",
        "test_wheel": "it builds the release",
    },
    "fa048e7d": {
        **OLD_MENU,
        **OLD_ESTIMATE,
        "test_a_restart_repeats_no_request": "it expects that a call is refused for a mere `import ctypes`",
        "test_wheel": "it builds the release",
    },
    "3e9177f3": {
        **OLD_ESTIMATE,
        "test_wait_shows_the_download": "it gives a private function a string in place of a task's status",
        "test_wheel": "it builds the release",
    },
}


def cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from cases(test) if isinstance(test, unittest.TestSuite) else [test]


def main(release: str, module: str) -> int:
    def counts(name: str) -> bool:
        return not any(part in name for part in LEFT_OUT[release])

    found = cases(unittest.defaultTestLoader.loadTestsFromName(module)) if counts(module) else []
    result = unittest.TestResult()
    unittest.TestSuite(test for test in found if counts(test.id())).run(result)

    failed = [(test.id(), trace) for test, trace in [*result.errors, *result.failures] if counts(test.id())]
    for name, trace in failed:
        print(name, trace, sep="\n")
    print(f"{result.testsRun} tests, {len(failed)} failed", *(name for name, _ in failed), sep="\n")
    return len(failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
