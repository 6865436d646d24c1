//! Runs one WebAssembly module in the interpreter. Only this file and [`wasi`](super::wasi) use the crate `wasmi`.
//!
//! To enforce the time limit, the module gets fuel in slices of about a millisecond, and the clock is checked between
//! them.

use std::time::{Duration, Instant};

use serde_json::{Number, Value};
use wasmi::{
    CompilationMode, Config, Engine, Error, ExternType, Func, Instance, Linker, Module, ResourceLimiter, ResumableCall,
    Store, StoreLimits, StoreLimitsBuilder, TrapCode, Val, ValType,
};
use wasmi_core::LimiterError;

use super::message::{WasmFailure, WasmLimits, WasmOutcome};
use super::wasi::{self, TimeUp, WasiContext};
use rc_node_model::task_types::wasm::WasmCall;

/// Fuel between two checks of the clock: one or two milliseconds.
const SLICE_FUEL: u64 = 1_000_000;

/// Most table elements; tables do not count towards the memory limit.
const TABLE_ELEMENTS_MAX: usize = 1 << 20;

/// Deepest nesting of calls.
const CALLS_DEEP_MAX: usize = 10_000;

/// Longest error text, bytes.
const ERROR_BYTES_MAX: usize = 4096;

/// The function with which a program begins.
const START: &str = "_start";

const OUT_OF_FUEL: &str = "the module used up its fuel (`fuel` in its payload)";

/// The data of a running module that its imports can reach.
pub(super) struct WasmHostState {
    pub(super) wasi: WasiContext,
    limits: WasmLimiter,
}

/// The limits of a run. Remembers a refusal, because a module may fail long after it.
struct WasmLimiter {
    store: StoreLimits,
    memory_refused: bool,
}

impl ResourceLimiter for WasmLimiter {
    fn memory_growing(&mut self, now: usize, wanted: usize, own_max: Option<usize>) -> Result<bool, LimiterError> {
        let allowed = self.store.memory_growing(now, wanted, own_max)?;
        // A module may also have a maximum of its own.
        self.memory_refused |= !allowed && own_max.is_none_or(|own_max| wanted <= own_max);
        Ok(allowed)
    }

    fn table_growing(&mut self, now: usize, wanted: usize, own_max: Option<usize>) -> Result<bool, LimiterError> {
        self.store.table_growing(now, wanted, own_max)
    }

    fn instances(&self) -> usize {
        self.store.instances()
    }

    fn tables(&self) -> usize {
        self.store.tables()
    }

    fn memories(&self) -> usize {
        self.store.memories()
    }
}

/// The engine and the imports, which all runs share.
pub(super) struct WasmInterpreter {
    engine: Engine,
    linker: Linker<WasmHostState>,
}

/// A failed run, with a message.
struct WasmRunError(WasmFailure, String);

impl WasmRunError {
    fn unfit(message: impl Into<String>) -> Self {
        Self(WasmFailure::Unfit, message.into())
    }
}

impl WasmInterpreter {
    pub(super) fn new() -> Self {
        let mut config = Config::default();
        config.consume_fuel(true).ignore_custom_sections(true).set_max_recursion_depth(CALLS_DEEP_MAX);
        // Translates the whole module at once. Otherwise the fuel that a run needs would depend on earlier runs.
        config.compilation_mode(CompilationMode::Eager).wasm_multi_memory(false);
        let engine = Engine::new(&config);
        let linker = wasi::linker(&engine);
        Self { engine, linker }
    }

    /// Validates and translates a module.
    pub(super) fn load(&self, bytes: &[u8]) -> Result<Module, WasmOutcome> {
        Module::new(&self.engine, bytes).map_err(|error| {
            let text = short(&error.to_string());
            WasmOutcome::Failed(
                WasmFailure::Unfit,
                format!("`module` is not a WebAssembly module that the device can run: {text}"),
            )
        })
    }

    /// Checks, without running it, that a module has this function, and that `fields` are as many as its parameters if
    /// there are any. Without a function, the module has to be a program.
    pub(super) fn check(&self, bytes: &[u8], function: Option<&str>, fields: usize) -> Result<(), String> {
        let module = match self.load(bytes) {
            Ok(module) => module,
            Err(WasmOutcome::Failed(_, why)) => return Err(why),
            Err(_) => return Ok(()),
        };
        let name = function.unwrap_or(START);
        let Some(ExternType::Func(found)) = module.get_export(name) else { return Err(no_function(&module, name)) };
        let takes = found.params().len();
        if fields > 0 && function.is_some() && takes != fields {
            let parameters = if takes == 1 { "parameter" } else { "parameters" };
            return Err(format!("`{}` takes {takes} {parameters}, not {fields}", short(name)));
        }
        Ok(())
    }

    /// Runs a module. The returned [`WasiContext`] holds its output; the last value says whether it was refused more
    /// memory.
    pub(super) fn run(
        &self,
        module: &Module,
        call: &WasmCall,
        bounds: WasmLimits,
        wasi: WasiContext,
    ) -> (WasmOutcome, WasiContext, bool) {
        let store = StoreLimitsBuilder::new()
            .memory_size(bounds.memory_bytes)
            .table_elements(TABLE_ELEMENTS_MAX)
            .instances(1)
            .tables(16)
            .memories(1)
            .build();

        let limits = WasmLimiter { store, memory_refused: false };
        let mut store = Store::new(&self.engine, WasmHostState { wasi, limits });
        store.limiter(|state| &mut state.limits);
        let mut run = WasmRun {
            deadline: Instant::now() + Duration::from_millis(bounds.time_ms),
            fuel: bounds.fuel.unwrap_or(u64::MAX),
            store: &mut store,
        };

        let end = run
            .start(&self.linker, module, call)
            .unwrap_or_else(|WasmRunError(why, text)| WasmOutcome::Failed(why, text));
        let WasmHostState { wasi, limits } = store.into_data();
        (end, wasi, limits.memory_refused)
    }
}

/// One run.
struct WasmRun<'a> {
    store: &'a mut Store<WasmHostState>,
    deadline: Instant,
    /// Remaining fuel, without the slice in the store.
    fuel: u64,
}

impl WasmRun<'_> {
    fn start(
        &mut self,
        linker: &Linker<WasmHostState>,
        module: &Module,
        call: &WasmCall,
    ) -> Result<WasmOutcome, WasmRunError> {
        check_imports(module)?;
        self.store.data_mut().wasi.set_deadline(self.deadline);
        // The start function runs without checks of the clock. If it takes too long, the pool kills this worker.
        let all = self.fuel;
        self.set_fuel(all)?;

        let instance = linker.instantiate_and_start(&mut *self.store, module);
        let instance = match instance {
            Ok(instance) => instance,
            Err(error) => return self.ended(error),
        };
        self.fuel = self.store.get_fuel().unwrap_or(0);
        self.set_fuel(0)?;

        if let Some(begin) = instance.get_func(&*self.store, "_initialize")
            && let Err(end) = self.call(begin, &[], &mut [])?
        {
            return Ok(end);
        }

        match call {
            WasmCall::Program(_) => {
                let start = self.export(&instance, module, START)?;
                let ty = start.ty(&*self.store);
                if !ty.params().is_empty() || !ty.results().is_empty() {
                    return Err(WasmRunError::unfit("the module's `_start` must not have parameters or results"));
                }
                Ok(self.call(start, &[], &mut [])?.err().unwrap_or(WasmOutcome::Exited(0)))
            }
            WasmCall::Function(name, args) => {
                let function = self.export(&instance, module, name)?;
                let ty = function.ty(&*self.store);
                let inputs = parameters(name, ty.params(), args)?;
                if let Some(strange) = ty.results().iter().find(|ty| !is_number(**ty)) {
                    return Err(WasmRunError::unfit(format!(
                        "`{name}` returns a {strange:?}, but only numbers are supported"
                    )));
                }
                let mut outputs: Vec<Val> = ty.results().iter().map(|ty| Val::default_for_ty(*ty)).collect();
                let called = self.call(function, &inputs, &mut outputs)?;
                Ok(called.err().unwrap_or_else(|| WasmOutcome::Returned(outputs.iter().map(number).collect())))
            }
        }
    }

    fn export(&self, instance: &Instance, module: &Module, name: &str) -> Result<Func, WasmRunError> {
        instance.get_func(&*self.store, name).ok_or_else(|| WasmRunError::unfit(no_function(module, name)))
    }

    /// Calls a function, slice by slice. `Ok(Err(end))` means that the module ended the run itself.
    fn call(
        &mut self,
        function: Func,
        inputs: &[Val],
        outputs: &mut [Val],
    ) -> Result<Result<(), WasmOutcome>, WasmRunError> {
        self.refuel(0)?;
        let mut called = function.call_resumable(&mut *self.store, inputs, outputs);
        loop {
            match called {
                Ok(ResumableCall::Finished) => return Ok(Ok(())),
                Ok(ResumableCall::OutOfFuel(paused)) => {
                    if Instant::now() >= self.deadline {
                        return Err(WasmRunError(WasmFailure::TimeUp, "the module did not finish in time".to_owned()));
                    }
                    self.refuel(paused.required_fuel())?;
                    called = paused.resume(&mut *self.store, outputs);
                }
                Ok(ResumableCall::HostTrap(trap)) => return self.ended(trap.into_host_error()).map(Err),
                Err(error) => return self.ended(error).map(Err),
            }
        }
    }

    /// Moves a slice of fuel into the store, at least `required`.
    fn refuel(&mut self, required: u64) -> Result<(), WasmRunError> {
        self.fuel = self.fuel.saturating_add(self.store.get_fuel().unwrap_or(0));
        let slice = SLICE_FUEL.max(required).min(self.fuel);
        if slice == 0 || slice < required {
            return Err(WasmRunError(WasmFailure::Trapped, OUT_OF_FUEL.to_owned()));
        }
        self.fuel -= slice;
        self.set_fuel(slice)
    }

    fn set_fuel(&mut self, fuel: u64) -> Result<(), WasmRunError> {
        self.store.set_fuel(fuel).map_err(|error| WasmRunError(WasmFailure::Broken, error.to_string()))
    }

    /// Converts an error of the interpreter to the end of the run.
    fn ended(&mut self, error: Error) -> Result<WasmOutcome, WasmRunError> {
        if let Some(code) = error.i32_exit_status() {
            return Ok(WasmOutcome::Exited(code));
        }
        if error.downcast_ref::<TimeUp>().is_some() {
            return Err(WasmRunError(WasmFailure::TimeUp, "the module did not finish in time".to_owned()));
        }
        let text = match error.as_trap_code() {
            Some(TrapCode::OutOfFuel) => OUT_OF_FUEL.to_owned(),
            Some(TrapCode::StackOverflow) => "the module trapped: its calls nest too deeply".to_owned(),
            _ => format!("the module trapped: {}", short(&error.to_string())),
        };
        Err(WasmRunError(WasmFailure::Trapped, text))
    }
}

/// The error for a function that a module does not export, with those that it does.
fn no_function(module: &Module, name: &str) -> String {
    let functions = module.exports().filter(|export| matches!(export.ty(), ExternType::Func(_)));
    let names: Vec<_> = functions.take(20).map(|export| short(export.name())).collect();
    let exports = match names.is_empty() {
        true => "it exports none".to_owned(),
        false => format!("it exports {}", names.join(", ")),
    };
    match name {
        START => format!("the module is not a program, because it has no function `{START}`; {exports}"),
        name => format!("the module has no function `{}`; {exports}", short(name)),
    }
}

/// Rejects a module with an import that is not available, and names the import.
fn check_imports(module: &Module) -> Result<(), WasmRunError> {
    for import in module.imports() {
        if import.module() != wasi::MODULE || !wasi::offers(import.name()) {
            let from = short(import.module());
            let name = short(import.name());
            let offered = format!("only functions of `{}` are available", wasi::MODULE);
            return Err(WasmRunError::unfit(format!("the module imports `{name}` from `{from}`; {offered}")));
        }
    }
    Ok(())
}

fn is_number(ty: ValType) -> bool {
    matches!(ty, ValType::I32 | ValType::I64 | ValType::F32 | ValType::F64)
}

/// Converts `args` to the parameter types of a function. Integers may be signed or unsigned.
fn parameters(name: &str, types: &[ValType], args: &[Value]) -> Result<Vec<Val>, WasmRunError> {
    let name = short(name);
    if types.len() != args.len() {
        let message = format!("`{name}` takes {} parameters, and `args` has {}", types.len(), args.len());
        return Err(WasmRunError::unfit(message));
    }

    let one = |(index, (ty, arg)): (usize, (&ValType, &Value))| {
        let integer = || arg.as_i64().or_else(|| arg.as_u64().map(u64::cast_signed));
        let value = match ty {
            ValType::I32 => integer().and_then(|n| {
                let unsigned = || u32::try_from(n).ok().map(u32::cast_signed);
                i32::try_from(n).ok().or_else(unsigned).map(Val::I32)
            }),
            ValType::I64 => integer().map(Val::I64),
            #[expect(clippy::cast_possible_truncation, reason = "the nearest number of that size is meant")]
            ValType::F32 => arg.as_f64().map(|x| Val::F32((x as f32).into())),
            ValType::F64 => arg.as_f64().map(|x| Val::F64(x.into())),
            _ => None,
        };

        let wrong = || WasmRunError::unfit(format!("`args[{index}]` of `{name}` must be of type {ty:?}"));
        value.ok_or_else(wrong)
    };
    types.iter().zip(args).enumerate().map(one).collect()
}

/// Converts a result to JSON. Infinity and NaN become text, because JSON has no number for them.
fn number(value: &Val) -> Value {
    let float = |x: f64| Number::from_f64(x).map_or_else(|| Value::String(x.to_string()), Value::Number);
    match value {
        Val::I32(n) => Value::from(*n),
        Val::I64(n) => Value::from(*n),
        Val::F32(x) => float(f64::from(f32::from(*x))),
        Val::F64(x) => float(f64::from(*x)),
        _ => Value::Null,
    }
}

fn short(text: &str) -> String {
    text[..text.floor_char_boundary(ERROR_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests;
