# The rule of readings.sh. It reads messages as `mosquitto_sub -F %j` prints them, and prints "CELSIUS TOPIC" for each
# reading that passes. Edit the first two definitions for a rule of your own.

def window_seconds: 60;

# Gets the topic's readings within the window, the newest last. A single spike does not pass.
def passes: map(.celsius) | add / length > 30;

# A payload such as {"temperature": 31.5, "time": 1767225600}. Without a time, the arrival counts.
def json_reading:
    .topic as $topic
    | .payload | (fromjson? // empty) | objects | select(.temperature | type == "number" and fabs < 1000)
    | {topic: $topic, celsius: .temperature, time: (.time | numbers // now)};

# A payload such as 21.5, with up to two digits before the point. It passes without the rule.
def plain_reading:
    .topic as $topic
    | .payload | strings | capture("^(?<number>-?[0-9]{1,2}([.][0-9]+)?)( |$)")
    | {topic: $topic, celsius: (.number | tonumber + 0), is_plain: true};

def add_to_window($reading):
    .[$reading.topic] |= [(.[]? | select($reading.time - .time | fabs < window_seconds)), $reading];

foreach (inputs | (fromjson? // empty) | json_reading, plain_reading) as $reading (
    {};
    if $reading.is_plain then . else add_to_window($reading) end;
    select($reading.is_plain or (.[$reading.topic] | passes)) | "\($reading.celsius) \($reading.topic)"
)
