//! The `erased::boxed` attribute, which `erased` documents and tests.
//!
//! It differs from `async_trait` and `async_recursion` in the signature that it generates. Those give each reference
//! its own lifetime and add `where 'life0: 'future`. Under such a clause rustc does not use its global trait cache, so
//! each function proves again that its context, and every future that it awaits, is `Send`.

use proc_macro2::{Delimiter, Group, Span, TokenStream, TokenTree};
use quote::{format_ident, quote, quote_spanned};
use syn::visit_mut::{self, VisitMut};
use syn::{FnArg, Lifetime, Pat, ReceiverKind, ReturnType, Signature, Type, parse_quote};

/// Makes an `async fn`, or each `async fn` of a trait or an `impl` block, return a boxed `Send` future.
#[proc_macro_attribute]
pub fn boxed(arguments: proc_macro::TokenStream, item: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let expanded = if arguments.is_empty() {
        box_item(item.into())
    } else {
        Err(syn::Error::new(Span::call_site(), "`boxed` takes no arguments"))
    };
    expanded.unwrap_or_else(syn::Error::into_compile_error).into()
}

fn box_item(item: TokenStream) -> syn::Result<TokenStream> {
    let mut tokens = Vec::from_iter(item);
    if tokens.iter().any(|token| is_keyword(token, "async")) {
        return box_functions(TokenStream::from_iter(tokens));
    }
    let is_function = tokens.iter().any(|token| is_keyword(token, "fn"));
    match tokens.pop() {
        Some(TokenTree::Group(members)) if !is_function => {
            tokens.push(block_at(&members, box_functions(members.stream())?).into());
            Ok(TokenStream::from_iter(tokens))
        }
        _ => Err(syn::Error::new(
            Span::call_site(),
            "expected an `async fn`, a trait or an `impl` block",
        )),
    }
}

/// Rewrites each `async fn` in a list of items. Only signatures are parsed: an unoptimised `syn` is slow on bodies.
fn box_functions(items: TokenStream) -> syn::Result<TokenStream> {
    let mut output = TokenStream::new();
    let mut tokens = items.into_iter().peekable();
    while let Some(token) = tokens.next() {
        if !is_keyword(&token, "async") {
            output.extend([token]);
            continue;
        }
        let signature = std::iter::from_fn(|| tokens.next_if(|token| !ends_signature(token)));
        let mut signature: Signature = syn::parse2(signature.collect())?;
        let result = box_signature(&mut signature);
        match tokens.next() {
            Some(TokenTree::Group(body)) => {
                let body = box_body(&mut signature, &result, &body);
                output.extend(quote!(#signature #body));
            }
            semicolon => output.extend(quote!(#signature #semicolon)),
        }
    }
    Ok(output)
}

/// Makes the function return a boxed future, and returns that future's output type.
fn box_signature(signature: &mut Signature) -> Type {
    let declared = signature.generics.lifetimes().next();
    let is_declared = declared.is_some();
    let mut elided = ElidedLifetimes {
        name: declared.map_or_else(|| parse_quote!('future), |parameter| parameter.lifetime.clone()),
        is_found: false,
    };
    for input in &mut signature.inputs {
        elided.visit_fn_arg_mut(input);
    }
    let mut result = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, result) => Type::clone(result),
    };
    elided.visit_type_mut(&mut result);

    let mut lifetime = elided.name;
    match (is_declared, elided.is_found) {
        (true, _) => {}
        (false, true) => signature.generics.params.insert(0, parse_quote!(#lifetime)),
        (false, false) => lifetime = parse_quote!('static),
    }
    signature.output = parse_quote!(-> ::erased::BoxFuture<#lifetime, #result>);
    result
}

/// Wraps the body in a boxed `async` block that, like an `async fn`, owns every argument until it completes.
fn box_body(signature: &mut Signature, result: &Type, body: &Group) -> Group {
    let mut captures = TokenStream::new();
    for (index, input) in signature.inputs.iter_mut().enumerate() {
        match input {
            FnArg::Receiver(receiver) => {
                let this = receiver.self_token;
                captures.extend(quote!(let _ = &#this;));
            }
            FnArg::Typed(argument) => {
                let name = match &*argument.pat {
                    Pat::Ident(binding) => binding.ident.clone(),
                    _ => format_ident!("argument_{index}", span = Span::mixed_site()),
                };
                let pattern = std::mem::replace(&mut argument.pat, parse_quote!(#name));
                captures.extend(match *pattern {
                    Pat::Wild(_) => quote!(let _ = &#name;),
                    pattern => quote!(let #pattern = #name;),
                });
            }
        }
    }
    // The first `return` fixes the block's type, so that later ones coerce to it as they would in a function.
    let future = quote_spanned! {Span::mixed_site()=>
        ::std::boxed::Box::pin(async move {
            if let ::core::option::Option::Some(never) = ::core::option::Option::None::<#result> {
                return never;
            }
            #captures
            #[allow(clippy::diverging_sub_expression)]
            let result: #result = #body;
            #[allow(unreachable_code)]
            result
        })
    };
    block_at(body, future)
}

/// Gives one name to the elided lifetimes that a future must not outlive.
struct ElidedLifetimes {
    name: Lifetime,
    is_found: bool,
}

impl ElidedLifetimes {
    fn fill(&mut self, lifetime: &mut Option<Lifetime>) {
        self.visit_lifetime_mut(lifetime.get_or_insert_with(|| parse_quote!('_)));
    }
}

impl VisitMut for ElidedLifetimes {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.name.clone();
            self.is_found = true;
        }
    }

    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        match &mut receiver.kind {
            ReceiverKind::Reference(_, lifetime, _) => self.fill(lifetime),
            _ => visit_mut::visit_receiver_mut(self, receiver),
        }
    }

    /// The referent keeps its own lifetimes. They outlive the reference, and behind `&mut` they cannot shrink to it.
    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        self.fill(&mut reference.lifetime);
    }

    /// The elided lifetimes of `fn(&T)` are its own.
    fn visit_type_fn_ptr_mut(&mut self, _: &mut syn::TypeFnPtr) {}

    /// The elided lifetimes of `Fn(&T)` are its own.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut syn::ParenthesizedGenericArguments) {}
}

fn is_keyword(token: &TokenTree, keyword: &str) -> bool {
    matches!(token, TokenTree::Ident(word) if word == keyword)
}

fn ends_signature(token: &TokenTree) -> bool {
    match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        TokenTree::Punct(punctuation) => punctuation.as_char() == ';',
        TokenTree::Ident(_) | TokenTree::Literal(_) => false,
    }
}

/// A block with new contents, which errors and lints report at the place of `original`.
fn block_at(original: &Group, contents: TokenStream) -> Group {
    let mut block = Group::new(Delimiter::Brace, contents);
    block.set_span(original.span());
    block
}
