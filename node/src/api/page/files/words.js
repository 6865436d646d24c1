// The page's texts in other languages. English is the key.

const ZH = {
  "{0} ago": "{0}前", "{0} are missing": "缺少 {0}", "/min": "/分钟", "about {0} left": "大约还剩 {0}", "Add": "添加", "all": "全部",
  "An empty value restores the default, `off` removes the limit. `rc-node help owner-policy` explains them.": "留空恢复默认值，`off` 取消该限制。说明见 `rc-node help owner-policy`。",
  "attempt {0} ended on {1}": "第 {0} 次尝试在 {1} 上结束", "Attempts": "尝试", "background": "后台", "batch": "批次", "Batch": "批次",
  "Batches": "批次", "Batches and flows": "批次与流程", "battery": "电池", "Browsers": "浏览器", "by {0}": "提交者 {0}", "Cancel": "取消",
  "cancelled": "已取消", "charging": "充电中", "Command": "命令", "Command line": "命令行", "completed": "已完成", "cpu": "处理器", "delay": "等待时间",
  "Device": "设备", "devices": "设备", "Devices": "设备", "Download the result": "下载结果", "Drain": "排空", "draining": "排空中", "ended": "已结束",
  "Error": "错误", "errors": "失败率", "failed": "失败", "Failed": "失败", "Figures of this device": "本设备的指标", "Files to bring back": "要取回的文件",
  "Filter": "筛选", "Fits": "是否合适", "flow": "流程", "For a phone, this prints a code to scan:": "手机请扫描此命令显示的二维码：",
  "free": "剩余空间", "high": "高", "idle": "空闲", "latency": "延迟", "low": "低", "may change everything": "可以更改", "may only look": "只能查看",
  "memory": "内存", "Name": "名称", "name": "名称", "Network": "网络", "Newest tasks": "最新任务", "No device runs commands now. Owners allow them with --allow command.": "目前没有设备运行命令。设备所有者可用 --allow command 允许。",
  "No task fits.": "没有符合的任务。", "No tasks yet.": "还没有任务。", "normal": "普通", "not responding": "无响应", "now {0}, at most {1}": "当前 {0}，最高 {1}",
  "offline": "离线", "On a device of the cluster, run:": "请在集群的一台设备上运行：", "one day": "一天", "one hour": "一小时", "online": "在线",
  "Only the first {0} are shown.": "只显示前 {0} 个。", "Output": "输出", "Overview": "概览", "Owner's limits of this device": "本设备所有者的限制", "Pause": "暂停",
  "paused": "已暂停", "Payload": "参数", "Payload (JSON)": "参数（JSON）", "pending": "等待中", "Priority": "优先级", "processor": "处理器", "Progress": "进度",
  "queue": "队列", "remove {0}": "移除 {0}", "response": "响应时间", "Result": "结果", "Resume": "恢复", "Retry": "重试", "Retry what failed": "重试失败的任务",
  "Run": "运行", "running": "运行中", "runs: {0}": "可运行：{0}", "Save": "保存", "Score": "得分", "Search": "搜索", "sending {0}": "正在发送 {0}", "sent": "已发送",
  "Show more": "显示更多", "Sign out": "退出登录", "Signed-in browsers": "已登录的浏览器", "Slots": "任务位", "starting": "启动中", "State": "状态", "Storage": "存储",
  "Submit": "提交", "Submit one": "提交一个", "Submitted": "提交时间", "syncs": "磁盘同步", "Take work again": "重新接受任务", "takes no work: {0}": "不接受任务：{0}",
  "Task": "任务", "Task of another type": "其他类型的任务", "tasks": "个任务", "Tasks": "任务", "tasks/min": "个/分钟", "temperature": "温度", "Templates": "模板",
  "The first figures come half a minute after the node's start.": "节点启动半分钟后才有指标。", "The node does not answer": "节点没有响应",
  "There are no batches yet.": "还没有批次。", "this browser": "本浏览器", "This browser is not signed in": "此浏览器尚未登录", "this device": "本设备", "This device": "本设备",
  "timed out": "超时", "timeout": "超时", "Took": "用时", "Type": "类型", "unknown": "未知", "urgent": "紧急", "value": "值", "Views": "页面", "waiting": "等待中", "working": "工作中", "yes": "是",
  "`rc-node open --phone` signs in another one.": "用 `rc-node open --phone` 登录另一个浏览器。", "`rc-node template add` stores a flow here, as a form.": "`rc-node template add` 可将流程保存为这里的表单。",
  "Remove for good": "永久移除", "For a device that never comes back. Tasks that only it has are lost.": "用于不再回来的设备。仅保存在该设备上的任务将丢失。",
  "Schedules": "计划", "Next": "下次", "Latest run": "最近一次运行", "Run now": "立即运行", "Remove": "删除", "`rc-node schedule add` makes one.": "用 `rc-node schedule add` 创建。",
  "All {0} devices": "全部 {0} 台设备", "At most, in seconds": "时间上限（秒）", "Files to send along; drop them here": "随任务发送的文件（可拖放到此处）", "Manual": "手册", "More": "更多",
  "the best one": "最合适的设备", "The newest {0} tasks were searched.": "已搜索最新的 {0} 个任务。", "No device can run it now.": "目前没有设备能运行它。", "Only {0} can run it now.": "目前只有 {0} 能运行它。",
  "{0} chose {1} for attempt {2}, with a score of {3}.": "{0} 为第 {2} 次尝试选择了 {1}，得分 {3}。",
  "{0} comes first, with a score of {1}; then {2}, with {3}.": "{0} 排名第一，得分 {1}；其次是 {2}，得分 {3}。",
}

let chosen = localStorage.getItem("language") ?? (navigator.language.startsWith("zh") ? "zh" : "en")

export const language = () => chosen

export function setLanguage(name) {
  chosen = name
  localStorage.setItem("language", name)
}

export function t(text, ...values) {
  const said = (chosen === "zh" && ZH[text]) || text
  return said.replace(/\{(\d)\}/g, (_, at) => values[at])
}
